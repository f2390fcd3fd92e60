import CycladesPaxos

/// What a node tells a peer about itself. It is the first frame in each direction of a connection,
/// and is sent again when its content changes.
package struct PeerHello: Equatable, Sendable {
  enum Purpose: UInt8 {
    /// The sender is a host, and wants to replicate.
    case peer = 0
    /// The sender only wants the receiver's hello, and may have no data folder yet.
    case probe = 1
    /// The sender is the `Watchdog` of the process that `bootID` names.
    case watchdog = 2
  }

  enum DecodingError: Error {
    /// The frame is damaged, or belongs to another cluster.
    case unverified(WireHeader.Fault)
    case malformed
  }

  /// The format in which it has arrived, or will be sent.
  var format = HelloFormat.tagged
  var purpose = Purpose.peer
  var sender: NodeID
  /// The sender's peer address. It stays text here, because parsing may call the resolver.
  var address = ""
  var bootID = BootID(incarnation: 0, generation: 0, number: 0)
  var share = HostShare()
  var compatibility = Compatibility()
  /// The `PlacementDigest` of the configured groups.
  var placement: UInt64 = 0
  var initialState: UInt64 = 0
  var lease: Lease?
  /// `nil` until the cluster has agreed on one; see `ClusterOrigin`.
  var origin: UInt64?
  var source = FoundingSource.initialState
  var epochs = NodeEpochs()
  /// `nil` unless the sender is a node of an app.
  var app: AppAnnouncement?
  /// The data of the layer above the host.
  var announcement: [UInt8] = []
  /// Why the sender refuses the receiver, if the receiver cannot tell by itself.
  var conflict: BootConflict?
  /// In a probe or its answer: whether the sender has log entries.
  var hasEntries = false
  /// In the answer to a probe: the data folder with which the sender has met the prober, or 0.
  var recordedFolder: UInt64?
  /// Only on an established link, where it is ordered before the messages that rely on it.
  var introduction: Introduction?

  static let announcementBytesMax = 1024
}

extension PeerHello {
  /// Verifies and decodes a frame.
  ///
  /// - Parameter newestFormat: With `legacy`, the frame is read as release 0.5.0 reads it.
  init(decoding frame: RawSpan, cluster: UInt64, newestFormat: HelloFormat = .tagged)
    throws(DecodingError)
  {
    let header: WireHeader
    do {
      header = try WireHeader(verifying: frame, cluster: cluster)
    } catch {
      throw .unverified(error)
    }
    let body = frame.extracting(WireHeader.byteCount..<header.frameByteCount)
    let decoded =
      newestFormat == .tagged && header.flags == TaggedHello.flag
      ? TaggedHello.decode(header, body) : LegacyHello.decode(header, body)
    guard let decoded, decoded.sender != 0,
      decoded.purpose == .probe || decoded.bootID.incarnation != 0,
      decoded.announcement.count <= Self.announcementBytesMax
    else { throw .malformed }
    self = decoded
  }

  /// The frame in the hello's `format`, not sealed yet.
  func encoded(cluster: UInt64) -> (header: WireHeader, body: [UInt8]) {
    switch format {
    case .tagged:
      LegacyHello.disguiseAsProbe(TaggedHello.encode(self, cluster: cluster), of: self)
    case .legacy: LegacyHello.encode(self, cluster: cluster)
    }
  }

  /// Whether the sender is a host of the peer that does not own the groups of the host with `own`,
  /// so that it would have to pass on every frame of the connection.
  func isFromOtherHost(than own: HostShare) -> Bool { share.index != own.index % share.count }
}
