import Glibc
import ArgumentParser
import FoundationEssentials

/// Re-executes this command in the same process.
package enum Restart {
  /// Re-executes with deterministic hashing unless it is on already: dictionary order would make
  /// runs of one seed differ.
  package static func withDeterministicHashing() throws {
    let name = "SWIFT_DETERMINISTIC_HASHING"
    guard ProcessInfo.processInfo.environment[name] == nil else { return }
    unsafe setenv(name, "1", 1)
    try now(advice: "Set \(name)=1 and try again")
  }

  /// Re-executes with the same arguments. `advice` ends the error if that fails.
  package static func now(advice: String) throws {
    var arguments = unsafe CommandLine.arguments.map { unsafe strdup($0) }
    unsafe arguments.append(nil)
    // By its path if that still exists, because the process takes its name from it.
    let link = "/proc/self/exe"
    if let path = try? FileManager.default.destinationOfSymbolicLink(atPath: link) {
      unsafe execv(path, arguments)
    }
    unsafe execv(link, arguments)
    let reason = unsafe String(cString: strerror(errno))
    throw ValidationError("cannot re-execute this command: \(reason). \(advice)")
  }
}
