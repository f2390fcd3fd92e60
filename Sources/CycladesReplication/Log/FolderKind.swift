/// What a data folder holds. Each kind has its own way to start and to recover, which messages name.
package enum FolderKind {
  case server, replicated, sharded

  init(_ configuration: HostConfiguration) {
    self =
      configuration.app == nil ? .server : configuration.groups.count > 1 ? .sharded : .replicated
  }

  /// `nil` if the folder is new or does not tell, as that of a `Replica`.
  private init?(of directory: String) throws(ReplicationError) {
    let path = try SharedFolder.firstPath(in: directory)
    guard let content = try Superblock.peek(in: path) else { return nil }
    if content.groups.count > 1 {
      self = content.identity.founders == nil ? .server : .sharded
    } else if try Files.exists(path + "/initial-state") {
      self = .replicated
    } else {
      return nil
    }
  }

  /// Throws if a folder is of another kind.
  package func check(_ directory: String) throws(ReplicationError) {
    guard let found = try FolderKind(of: directory), found != self else { return }
    let content =
      switch found {
      case .server: "the data of the Cyclades server"
      case .replicated: "an app's `Replicated` state"
      case .sharded: "an app's actors or `Sharded` state"
      }
    let start = found == .server ? "`cyclades serve`" : found.call("start")
    throw ReplicationError(
      .foreignFolder,
      "\(directory) holds \(content): run it with \(start), recover it with "
        + "\(found.call("recover")), or choose another folder (not done)")
  }

  func call(_ name: String) -> String {
    switch self {
    case .server: "`cyclades \(name)`"
    case .replicated: "`Replicated.\(name)`"
    case .sharded: "`ActorCluster.\(name)` or `Sharded.\(name)`"
    }
  }
}

extension HostConfiguration {
  /// Whether a Swift program sets this configuration, and not the flags of a command.
  var isOfLibrary: Bool { app != nil || isOfReplica }

  var folderAdvice: String {
    isOfLibrary ? "choose another `directory`" : "choose another with --data"
  }
}
