import CycladesPaxos
import Glibc

/// The data folder of a node with several hosts: one subfolder each, under a name with their count.
///
/// ```
/// node-1/reactors-4/0   1   2   3
/// ```
///
/// All have the same incarnation, because peers see one node, which must keep or forget all its
/// promises together. So the subfolders are created atomically, and a missing one is never
/// recreated.
package enum SharedFolder {
  private static let prefix = "reactors-"

  /// The path of a host's own folder within the node's.
  package static func path(_ share: HostShare, in folder: String) -> String {
    share.count == 1 ? folder : "\(folder)/\(prefix)\(share.count)/\(share.index)"
  }

  /// The path of the first host's folder, however many hosts the node has.
  static func firstPath(in folder: String) throws(ReplicationError) -> String {
    path(HostShare(count: try hostCount(in: folder)), in: folder)
  }

  /// The number of hosts that a node's folder was created for; 1 if it is new.
  static func hostCount(in folder: String) throws(ReplicationError) -> Int {
    max(1, hostCount(try Files.ifPresent(Files.names(in: folder)) ?? []) ?? 1)
  }

  /// Creates the folders of all hosts unless they exist.
  ///
  /// `configuration` is that of any host, but names the node's folder. Throws like `check`.
  package static func prepare(_ configuration: HostConfiguration) throws(ReplicationError) {
    try Files.makeFolder(configuration.directory)
    let isMade = try check(configuration)
    if !isMade, configuration.share.count > 1 { try make(configuration) }
  }

  /// Whether the hosts' folders exist.
  ///
  /// Throws `foreignFolder` if they were created for another number of hosts, or are incomplete.
  package static func check(_ configuration: HostConfiguration) throws(ReplicationError) -> Bool {
    let (folder, count) = (configuration.directory, configuration.share.count)
    try FolderKind(configuration).check(folder)
    guard let earlier = hostCount(try Files.names(in: folder)) else { return false }
    guard earlier == count else {
      let setting = configuration.app == nil ? "--reactors" : "`reactors` set to"
      throw ReplicationError(
        .foreignFolder,
        "\(folder) was created for \(earlier) reactor\(earlier == 1 ? "" : "s"): start the "
          + "node with \(setting) \(earlier), or with an empty folder to resync it from the "
          + "other nodes"
      )
    }
    for index in 0..<count {
      let own = path(HostShare(index: index, count: count), in: folder)
      guard try Files.exists(own + "/" + Superblock.name) else {
        throw ReplicationError(
          .foreignFolder,
          "\(own) is missing or incomplete: start the node with an empty folder to resync it "
            + "from the other nodes")
      }
    }
    return true
  }

  /// The number of hosts that a folder with these entries was created for; `nil` if it is new.
  static func hostCount(_ names: [String]) -> Int? {
    if names.contains(Superblock.name) { return 1 }
    return names.lazy.filter { $0.hasPrefix(prefix) }.compactMap { Int($0.dropFirst(prefix.count)) }
      .first
  }

  private static func make(_ configuration: HostConfiguration) throws(ReplicationError) {
    let count = configuration.share.count
    let path = "\(configuration.directory)/\(prefix)\(count)"
    let unfinished = path + ".new"
    let names = try Files.names(in: configuration.directory)
    guard names.allSatisfy({ $0 == "lock" || $0.hasPrefix(prefix) }) else {
      throw ReplicationError(
        .foreignFolder,
        "\(configuration.directory) is not empty and not a Cyclades data folder: "
          + configuration.folderAdvice
      )
    }
    let lock = try Files.lock(configuration.directory + "/lock")
    defer { Files.close(lock) }
    let incarnation = UInt64.random(in: 1...UInt64.max)
    for index in 0..<count {
      let own = "\(unfinished)/\(index)"
      try Files.makeFolder(own)
      let identity = Identity(
        configuration, log: .random(in: 1...UInt64.max), incarnation: incarnation)
      try Superblock.create(identity, groups: configuration.groups.count, in: own).close()
    }
    try Files.syncFolder(unfinished)
    try Files.rename(unfinished, to: path)
    try Files.syncFolder(configuration.directory)
  }
}
