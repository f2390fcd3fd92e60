/// An empty file that marks a group's replica as outvoted in an audit. It exists from the verdict
/// until the state is replaced, so that a restart in between does not revive the diverged state.
struct OutvotedMarker {
  private let folder: DataFolder
  private let name: String

  static let prefix = "outvoted-"

  init(group: Int, in folder: DataFolder) {
    self.folder = folder
    name = "\(Self.prefix)\(group)"
  }

  private var path: String { "\(folder.path)/\(name)" }

  var exists: Bool { folder.outvotedMarkers.contains(name) }

  /// Blocks until the marker is durable.
  func create() throws(ReplicationError) {
    if exists { return }
    try Files.replace(path, in: folder.path, with: [])
    folder.outvotedMarkers.insert(name)
  }

  /// Blocks until the marker is durably gone.
  func remove() throws(ReplicationError) {
    guard exists else { return }
    try Files.remove(path)
    folder.outvotedMarkers.remove(name)
    try Files.syncFolder(folder.path)
  }
}
