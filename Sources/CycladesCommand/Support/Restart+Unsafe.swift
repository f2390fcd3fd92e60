import Glibc
import ArgumentParser
import FoundationEssentials

/// Re-executes this command in the same process.
enum Restart {
  /// Re-executes with deterministic hashing unless it is on already: dictionary order would make
  /// runs of one seed differ.
  static func withDeterministicHashing() throws {
    let name = "SWIFT_DETERMINISTIC_HASHING"
    guard ProcessInfo.processInfo.environment[name] == nil else { return }
    unsafe setenv(name, "1", 1)
    var arguments = unsafe CommandLine.arguments.map { unsafe strdup($0) }
    unsafe arguments.append(nil)
    unsafe execv("/proc/self/exe", arguments)
    let reason = unsafe String(cString: strerror(errno))
    throw ValidationError("cannot re-execute this command: \(reason). Set \(name)=1 and try again")
  }
}
