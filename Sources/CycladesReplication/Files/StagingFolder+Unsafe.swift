internal import CycladesTransport
internal import Glibc

/// A temporary folder for copies of a cluster's data, which only this user can read.
///
/// The owner holds a lock on a file in it. If the owner is killed, the next process finds the lock
/// free and removes the folder.
package struct StagingFolder: Sendable {
  package let path: String
  private let lock: OpenFile

  private static let prefix = "cyclades-store-"
  private static let lockName = "lock"

  package init(in parent: String = Files.temporaryFolder) throws {
    Self.removeAbandoned(in: parent)
    while true {
      let path = "\(parent)/\(Self.prefix)\(String(UInt64.random(in: 0 ... .max), radix: 36))"
      guard unsafe mkdir(path, 0o700) == 0 else {
        throw ReplicationError(
          .ioFailed,
          "cannot create a temporary folder in \(parent): \(systemErrorText(errno)). Set TMPDIR to a "
            + "writable one")
      }
      let lock = try OpenFile(creating: "\(path)/\(Self.lockName)")
      try lock.lock(waits: true)
      // Another process may have removed it as abandoned before it was locked.
      guard try Files.exists("\(path)/\(Self.lockName)") else { continue }
      self.path = path
      self.lock = lock
      return
    }
  }

  package func remove() { try? Files.removeTree(path) }

  private static func removeAbandoned(in parent: String) {
    for name in Files.entries(in: parent) ?? [] where name.hasPrefix(prefix) {
      guard let lock = try? OpenFile(updating: "\(parent)/\(name)/\(lockName)"),
        (try? lock.lock(waits: false)) != nil
      else { continue }
      withExtendedLifetime(lock) { try? Files.removeTree("\(parent)/\(name)") }
    }
  }
}

extension Files {
  package static var temporaryFolder: String { environmentVariable("TMPDIR") ?? "/tmp" }
}
