import CycladesReplication
package import FoundationEssentials

/// A temporary folder for copies of a store's keys.
///
/// The owner holds a lock on a file in it. If the owner is killed, the next process finds the lock
/// free and removes the folder.
package struct StagingFolder {
  package let url: URL
  private let lock: OpenFile

  private static let prefix = "cyclades-store-"
  private static let lockName = "lock"

  package init(in parent: URL = FileManager.default.temporaryDirectory) throws {
    StagingFolder.removeAbandoned(in: parent)
    while true {
      let url = parent.appending(path: StagingFolder.prefix + UUID().uuidString)
      // Other users must not be able to read the store's data.
      try FileManager.default.createDirectory(
        at: url, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
      let file = url.appending(path: StagingFolder.lockName).path
      guard let lock = try? OpenFile(creating: file), (try? lock.lock(waits: true)) != nil else {
        throw MapReduceError(.input, "cannot write '\(file)'")
      }
      // Another process may have removed it as abandoned before it was locked.
      guard FileManager.default.fileExists(atPath: file) else { continue }
      (self.url, self.lock) = (url, lock)
      return
    }
  }

  package func remove() { try? FileManager.default.removeItem(at: url) }

  private static func removeAbandoned(in parent: URL) {
    let names = (try? FileManager.default.contentsOfDirectory(atPath: parent.path)) ?? []
    for name in names where name.hasPrefix(prefix) {
      let folder = parent.appending(path: name)
      guard let lock = try? OpenFile(updating: folder.appending(path: lockName).path),
        (try? lock.lock(waits: false)) != nil
      else { continue }
      try? FileManager.default.removeItem(at: folder)
    }
  }
}
