import CycladesPaxos
import Glibc

/// The owner of a data folder, and what it knows about the folders of its peers.
///
/// The superblock stores it as `name value` lines. `log` seeds the checksum of every log record.
/// `incarnation` identifies this particular folder: peers store it at first contact, and do not
/// count the node's votes if it comes back with another, because a wiped folder has forgotten its
/// promises.
struct Identity: Equatable {
  var cluster: String
  var node: NodeID
  var log: UInt64
  var incarnation: UInt64
  var placement: UInt64
  /// See `HostConfiguration`; 0 in folders of builds before the first release.
  var initialState: UInt64
  var peers: [NodeID: UInt64] = [:]
  /// The number of the node's last `BootID`; 0 before the first start.
  var bootNumber: UInt32 = 0
  var bootRecords: [NodeID: BootRecord] = [:]
  /// A peer has seen the folder at a later generation than the node's last start.
  var isCopy = false
  /// The cluster's ID, see `ReplicaHost.keep(origin:)`; `nil` until it is known.
  var origin: UInt64?
  /// The cluster's identity before that. Release 0.4.0 drops it.
  var founderFolders = FounderFolders()
  /// Whether the node has started without finding its cluster founded. It cannot have voted then,
  /// although a restored folder is not blank. Release 0.5.0 drops it.
  var awaitsFounding = false
  /// Nodes that were declared lost in the recovery from a quorum loss, and are refused forever.
  var declaredLost: Set<NodeID> = []
  /// Takes the place of `declaredLost` for an app, whose new nodes may reuse the lost IDs.
  var epochs = NodeEpochs()
  /// The cluster version that a build must support to open the folder.
  var requiredVersion: UInt32 = 1
  /// The architecture that applied the log, if that matters to its state machines.
  var architecture: Architecture?
  /// See `HostConfiguration`. Release 0.1.0 drops this and the addresses.
  var founders: [NodeID]?
  /// The addresses of a `Replica`'s peers, and its own as it was last configured.
  var addresses: [NodeID: AddressRecord] = [:]
  var ownAddress: String?
  var source = FoundingSource.initialState

  private static let head = "cyclades-data 1"
  /// The required version is stored after the cluster's name, between these strings. The first
  /// release knows no versions, but refuses a folder with another name and prints that name.
  private static let versionNote = (
    start: " (needs a Cyclades that supports cluster version ", end: ")"
  )

  var text: String {
    let note = Identity.versionNote
    let name =
      requiredVersion > 1 ? "\(cluster)\(note.start)\(requiredVersion)\(note.end)" : cluster
    var lines = [
      Identity.head, "cluster \(name)", "node \(node.rawValue)", "log \(log)",
      "incarnation \(incarnation)", "placement \(placement)",
    ]
    if initialState > 0 { lines.append("initial-state \(initialState)") }
    if let architecture { lines.append("architecture \(architecture.rawValue)") }
    if source != .initialState { lines.append("source \(source.rawValue)") }
    if let origin { lines.append("origin \(origin)") }
    if !founderFolders.entries.isEmpty { lines.append("founder-folders \(founderFolders.text)") }
    if awaitsFounding { lines.append("awaits founding") }
    if bootNumber > 0 { lines.append("life \(bootNumber)") }
    for peer in peers.keys.sorted() { lines.append("peer \(peer.rawValue) \(peers[peer]!)") }
    for peer in bootRecords.keys.sorted() {
      lines.append("life-of \(peer.rawValue) \(bootRecords[peer]!.text)")
    }
    if isCopy { lines.append("refused copy") }
    for node in declaredLost.sorted() { lines.append("given-up \(node.rawValue)") }
    for node in epochs.all.keys.sorted() { lines.append("epoch-of \(node) \(epochs[node])") }
    if let founders {
      lines.append("founders " + founders.map(\.description).joined(separator: " "))
    }
    if let ownAddress { lines.append("address \(ownAddress)") }
    for (node, record) in addresses.sorted(by: { $0.key < $1.key }) {
      lines.append("address-of \(node) \(record.version) \(record.text)")
    }
    lines.append("end")
    return lines.joined(separator: "\n") + "\n"
  }

  /// Parses `text`; `nil` if it is malformed or truncated.
  init?(text: String) {
    var lines = text.split(separator: "\n", omittingEmptySubsequences: false)[...]
    guard lines.popFirst() == Identity.head[...], lines.popLast() == "", lines.popLast() == "end"
    else { return nil }
    var strings: [Substring: Substring] = [:]
    for line in lines {
      let words = line.split(separator: " ", maxSplits: 1)
      guard words.count == 2 else { return nil }
      if words[0] == "peer" {
        let parts = words[1].split(separator: " ")
        guard parts.count == 2, let id = UInt32(parts[0]), let value = UInt64(parts[1]) else {
          return nil
        }
        peers[NodeID(rawValue: id)] = value
      } else if words[0] == "life-of" {
        let parts = words[1].split(separator: " ")
        guard let id = parts.first.flatMap({ UInt32($0) }),
          let record = BootRecord(parts.dropFirst())
        else { return nil }
        bootRecords[NodeID(rawValue: id)] = record
      } else if words[0] == "address-of" {
        let parts = words[1].split(separator: " ", maxSplits: 2)
        guard parts.count == 3, let id = UInt32(parts[0]), let version = UInt64(parts[1]) else {
          return nil
        }
        addresses[NodeID(id)] = AddressRecord(version: version, text: String(parts[2]))
      } else if words[0] == "epoch-of" {
        let parts = words[1].split(separator: " ").compactMap { UInt32($0) }
        guard parts.count == 2 else { return nil }
        epochs[NodeID(parts[0])] = parts[1]
      } else if words[0] == "given-up" {
        guard let id = UInt32(words[1]) else { return nil }
        declaredLost.insert(NodeID(rawValue: id))
      } else {
        strings[words[0]] = words[1]
      }
    }
    guard let cluster = strings["cluster"], let node = strings["node"].flatMap({ UInt32($0) }),
      let log = strings["log"].flatMap({ UInt64($0) }),
      let incarnation = strings["incarnation"].flatMap({ UInt64($0) }),
      let placement = strings["placement"].flatMap({ UInt64($0) })
    else { return nil }
    (self.cluster, requiredVersion) = Identity.nameAndVersion(in: cluster)
    architecture = strings["architecture"].map { UInt8($0).flatMap(Architecture.init) ?? .other }
    self.node = NodeID(rawValue: node)
    self.log = log
    self.incarnation = incarnation
    self.placement = placement
    initialState = strings["initial-state"].flatMap { UInt64($0) } ?? 0
    source = FoundingSource(rawValue: strings["source"].flatMap { UInt64($0) } ?? 0)
    origin = strings["origin"].flatMap { UInt64($0) }
    guard let record = FounderFolders(text: strings["founder-folders"] ?? "") else { return nil }
    founderFolders = record
    awaitsFounding = strings["awaits"] != nil
    bootNumber = strings["life"].flatMap { UInt32($0) } ?? 0
    isCopy = strings["refused"] != nil
    founders = strings["founders"]?.split(separator: " ").compactMap { UInt32($0) }.map {
      NodeID($0)
    }
    ownAddress = strings["address"].map(String.init)
  }

  private static func nameAndVersion(in text: Substring) -> (String, UInt32) {
    let rest = text.dropLast(versionNote.end.count)
    let digits = String(rest.reversed().prefix(while: \.isNumber).reversed())
    guard let version = UInt32(digits), text.hasSuffix(versionNote.start + digits + versionNote.end)
    else { return (String(text), 1) }
    return (String(rest.dropLast(digits.count + versionNote.start.count)), version)
  }

  /// Creates the identity of a new folder.
  init(_ configuration: HostConfiguration, log: UInt64, incarnation: UInt64) {
    cluster = configuration.cluster
    node = configuration.node
    self.log = log
    self.incarnation = incarnation
    placement = DataFolder.placement(of: configuration.groups)
    initialState = configuration.initialState
    architecture = configuration.architecture
    founders = configuration.founders
    source = configuration.foundingSource
  }
}

/// The folder a node keeps its state in, locked for as long as the node runs.
final class DataFolder {
  let path: String
  let superblock: Superblock
  /// The folder's own descriptor, used to fsync its entries.
  private(set) var descriptor: Int32
  private var lock: Int32
  /// Set while a log is open in the folder.
  var ballast: Ballast?
  /// The names of the files of `OutvotedMarker`, listed once, while a failure can end the start.
  var outvotedMarkers: Set<String>

  var identity: Identity { superblock.content.identity }

  /// Opens the folder of `configuration`, or initializes it if it is missing or empty.
  ///
  /// Throws `foreignFolder` if it belongs to something else and `folderBusy` if another process has
  /// locked it; nothing in it is changed then.
  ///
  /// - Parameter uniqueID: Returns a unique number other than 0.
  init(
    _ configuration: HostConfiguration, uniqueID: () -> UInt64 = { .random(in: 1...UInt64.max) }
  ) throws(ReplicationError) {
    path = configuration.directory
    try Files.makeFolder(path)
    if configuration.app != nil { try FolderKind(configuration).check(path) }
    let names = try Files.names(in: path)
    outvotedMarkers = Set(names.filter { $0.hasPrefix("outvoted-") })
    let known: Set = [Superblock.name, Superblock.name + ".new", "lock"]
    let isKnown = names.contains(Superblock.name)
    if !isKnown && !names.allSatisfy({ known.contains($0) }) {
      throw ReplicationError(
        .foreignFolder,
        "\(path) is not empty and not a Cyclades data folder: \(configuration.folderAdvice)")
    }
    lock = try Files.lock(path + "/lock")
    do {
      descriptor = try Files.open(path, O_RDONLY | O_DIRECTORY)
    } catch {
      Files.close(lock)
      throw error
    }
    do {
      if isKnown {
        if configuration.refitsBlankFolder { try DataFolder.refit(configuration) }
        superblock = try Superblock.open(in: path, groups: configuration.groups.count)
        if configuration.isOfReplica, superblock.content.isUnused {
          superblock.content.identity.placement = DataFolder.placement(of: configuration.groups)
        }
        try DataFolder.check(superblock.content.identity, against: configuration, path)
        if let founders = configuration.founders { superblock.content.identity.founders = founders }
        if superblock.content.isBlank, superblock.content.identity.source == .initialState {
          superblock.content.identity.source = configuration.foundingSource
        }
        if configuration.initialState > 0 {
          superblock.content.identity.initialState = configuration.initialState
        }
        if let architecture = configuration.architecture {
          superblock.content.identity.architecture = architecture
        }
      } else {
        superblock = try Superblock.create(
          Identity(configuration, log: uniqueID(), incarnation: uniqueID()),
          groups: configuration.groups.count, in: path)
      }
    } catch {
      Files.close(descriptor)
      Files.close(lock)
      throw error
    }
  }

  deinit { close() }

  /// Bytes in the log and the snapshots, which a start reads.
  func byteCount() throws(ReplicationError) -> Int {
    var total = 0
    for name in try Files.names(in: path)
    where LogSegment.spareNumber(name) == nil && !name.hasPrefix("run-") && name != Ballast.name {
      total += try Files.size(of: "\(path)/\(name)")
    }
    return total
  }

  /// Records a new boot durably, which raises the folder's generation above that of all its copies.
  func recordBoot(_ number: UInt32) throws(ReplicationError) -> BootID {
    superblock.content.identity.bootNumber = number
    try superblock.storeNow()
    return BootID(
      incarnation: identity.incarnation, generation: superblock.durable.sequence, number: number)
  }

  /// Closes the folder and releases its lock.
  func close() {
    if lock < 0 { return }
    ballast = nil
    superblock.close()
    Files.close(descriptor)
    Files.close(lock)
    descriptor = -1
    lock = -1
  }

  private static func check(
    _ identity: Identity, against configuration: HostConfiguration, _ path: String
  ) throws(ReplicationError) {
    if identity.cluster != configuration.cluster {
      throw ReplicationError(
        .foreignFolder,
        "\(path) belongs to cluster \"\(identity.cluster)\", not \"\(configuration.cluster)\"")
    }
    if identity.node != configuration.node {
      throw ReplicationError(
        .foreignFolder, "\(path) belongs to node \(identity.node), not node \(configuration.node)")
    }
    if identity.requiredVersion > configuration.supportedVersion {
      throw ReplicationError(
        .incompatibleVersion,
        "\(path) is at cluster version \(identity.requiredVersion), but this build supports only "
          + "version \(configuration.supportedVersion): upgrade Cyclades on this node")
    }
    if let written = identity.architecture, let own = configuration.architecture, written != own {
      throw ReplicationError(
        .foreignFolder,
        "\(path) was written on \(written), and its log would give different results on \(own): "
          + "run the node on \(written), or restore a backup into a new cluster")
    }
    guard identity.placement == placement(of: configuration.groups),
      configuration.mayShareState(with: identity.initialState)
    else {
      if configuration.isOfReplica, let given = configuration.founders {
        throw ReplicationError(
          .foreignFolder, Founders.mismatch(given, stored: identity.founders, in: path))
      }
      throw ReplicationError(
        .foreignFolder,
        "\(path) was created with different shards or founding members: start the node with "
          + "its original shards and peers")
    }
  }

  /// The ``PlacementDigest`` of some groups.
  static func placement(of groups: [GroupConfiguration]) -> UInt64 {
    var digest = PlacementDigest()
    for group in groups.sorted(by: { $0.id < $1.id }) { digest.add(group) }
    return digest.value
  }

  /// Gives a folder that has never taken part in a group the groups of another configuration.
  private static func refit(_ configuration: HostConfiguration) throws(ReplicationError) {
    guard let content = try Superblock.peek(in: configuration.directory), content.isBlank else {
      return
    }
    let old = content.identity
    // A new incarnation, because the generation starts again; the same on all hosts of the node.
    let new = Identity(configuration, log: old.log, incarnation: max(1, old.incarnation &+ 1))
    guard (old.cluster, old.node) == (new.cluster, new.node),
      (old.placement, old.initialState) != (new.placement, new.initialState)
    else { return }
    try Superblock.create(new, groups: configuration.groups.count, in: configuration.directory)
      .close()
  }
}
