import CycladesPaxos
import Glibc
import Logging

/// The state that an app's logs begin with. The data folder keeps it, because a later release may
/// pass another one to `start`.
///
/// The file `initial-state` has a 64-bit checksum and the encoded state.
struct InitialState {
  private let folder: DataFolder
  private let path: String
  private let isFolderNew: Bool
  /// This release's state.
  private let given: [UInt8]
  /// The state in the file; `nil` until there is one that counts.
  private var stored: [UInt8]?

  /// - Parameter isFolderNew: Whether the folder has no entry and no snapshot, so that nothing
  ///   depends on the stored state yet.
  init(
    _ given: [UInt8], in folder: DataFolder, isFolderNew: Bool, logger: Logger
  ) throws(ReplicationError) {
    self.folder = folder
    self.given = given
    self.isFolderNew = isFolderNew
    path = folder.path + "/initial-state"
    guard !isFolderNew, try Files.exists(path) else { return }
    let content = try Files.contents(of: path)
    let state = Array(content.dropFirst(MemoryLayout<UInt64>.size))
    if content.rawSpan.littleEndianInteger(as: UInt64.self) == checksum(of: state) {
      stored = state
    } else {
      // The replay shows whether this release's state gives the same results.
      logger.warning(
        "the stored initial state is corrupt; replacing it with that of this release",
        metadata: ["path": "\(path)"])
    }
  }

  /// Gives a new machine the stored state.
  func restore(into machine: any AppMachine) throws(ReplicationError) {
    guard let stored, stored != given else { return }
    do {
      try machine.replaceState(with: stored)
    } catch {
      throw ReplicationError(
        .foreignFolder,
        "\(path): this release cannot decode the state that the log begins with: \(error); run "
          + "the release that wrote it (not done: the log was not replayed, and is unchanged)")
    }
  }

  /// Stores this release's state durably, unless the folder has one.
  mutating func store(logger: Logger) throws(ReplicationError) {
    guard stored == nil else { return }
    var content = Reply()
    content.append(littleEndian: checksum(of: given))
    content.append(contentsOf: given)
    do {
      try Files.replace(path, in: folder.path, with: content.bytes)
      stored = given
    } catch {
      if isFolderNew { throw error }
      // A full disk must not keep existing data from being served.
      logger.warning("cannot store the initial state", metadata: ["error": "\(error)"])
    }
  }

  private func checksum(of state: [UInt8]) -> UInt64 {
    WireHeader.checksum(ofBody: state.rawSpan, cluster: folder.identity.log).low
  }
}

extension Files {
  /// Reads a whole file.
  package static func contents(of path: String, lostPagesMax: Int = 0) throws(ReplicationError)
    -> [UInt8]
  {
    let descriptor = try open(path, O_RDONLY)
    defer { close(descriptor) }
    return try read(
      descriptor, path, at: 0, count: size(descriptor, path), lostPagesMax: lostPagesMax
    ).bytes
  }
}
