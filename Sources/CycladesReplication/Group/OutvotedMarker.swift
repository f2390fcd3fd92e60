/// An empty file that marks a group's replica as outvoted in an audit. It exists from the verdict
/// until the state is replaced, so that a restart in between does not revive the diverged state.
struct OutvotedMarker {
  private let folder: String
  private let path: String

  init(group: Int, in folder: DataFolder) {
    self.folder = folder.path
    path = "\(folder.path)/outvoted-\(group)"
  }

  var exists: Bool { Files.exists(path) }

  /// Blocks until the marker is durable.
  func create() throws(ReplicationError) {
    if !exists { try Files.replace(path, in: folder, with: []) }
  }

  /// Blocks until the marker is durably gone.
  func remove() throws(ReplicationError) {
    guard exists else { return }
    try Files.remove(path)
    try Files.syncFolder(folder)
  }
}
