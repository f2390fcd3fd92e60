internal import CCycladesWire

/// The header of a frame, with its encoding and verification.
///
/// `CSources/Wire/include/CCycladesWire.h` shows the layout and explains each field.
///
/// `@usableFromInline` lets the optimiser inline into other modules, which `package` alone does not.
@usableFromInline package struct WireHeader: Sendable {
  /// The size of every header in bytes.
  @usableFromInline package static let byteCount = Int(CYC_WIRE_HEADER_SIZE)

  var fields = cyc_wire_header()

  /// The type of a frame.
  @usableFromInline package struct Kind: RawRepresentable, Hashable, Sendable {
    /// The number on the wire.
    @usableFromInline package var rawValue: UInt8
    /// Makes a kind from its number on the wire.
    @usableFromInline package init(rawValue: UInt8) { self.rawValue = rawValue }
    init(_ kind: cyc_wire_kind) { rawValue = UInt8(truncatingIfNeeded: kind.rawValue) }

    /// The first frame of a connection.
    package static let hello = Kind(CYC_WIRE_HELLO)
    /// Pre-vote request: `Message.canvass`.
    package static let canvass = Kind(CYC_WIRE_CANVASS)
    /// Pre-vote reply: `Message.canvassReply`.
    package static let canvassReply = Kind(CYC_WIRE_CANVASS_REPLY)
    /// `Message.prepare`; in a log, a promise of its ballot.
    package static let prepare = Kind(CYC_WIRE_PREPARE)
    /// `Message.promise`.
    package static let promise = Kind(CYC_WIRE_PROMISE)
    /// `Message.reject`.
    package static let reject = Kind(CYC_WIRE_REJECT)
    /// `Message.accept`; in a log, an accepted entry.
    package static let accept = Kind(CYC_WIRE_ACCEPT)
    /// `Message.accepted`.
    package static let accepted = Kind(CYC_WIRE_ACCEPTED)
    /// `Message.heartbeat`.
    package static let heartbeat = Kind(CYC_WIRE_HEARTBEAT)
    /// `Message.heartbeatReply`.
    package static let heartbeatReply = Kind(CYC_WIRE_HEARTBEAT_REPLY)
    /// `Message.fetch`.
    package static let fetch = Kind(CYC_WIRE_FETCH)
    /// `Message.learn`.
    package static let learn = Kind(CYC_WIRE_LEARN)
    /// TimeoutNow: `Message.stand`.
    package static let stand = Kind(CYC_WIRE_STAND)
    /// `Message.readIndex`.
    package static let readIndex = Kind(CYC_WIRE_READ_INDEX)
    /// `Message.readIndexReply`.
    package static let readIndexReply = Kind(CYC_WIRE_READ_INDEX_REPLY)
    /// `Message.audit`.
    package static let audit = Kind(CYC_WIRE_AUDIT)
    /// `Message.auditReply`.
    package static let auditReply = Kind(CYC_WIRE_AUDIT_REPLY)
    /// `Message.quiesce`.
    package static let quiesce = Kind(CYC_WIRE_QUIESCE)
    /// Node heartbeat, which stands in for the heartbeats of all quiescent groups.
    package static let pulse = Kind(CYC_WIRE_PULSE)
    /// A request that one host forwards to another.
    package static let request = Kind(CYC_WIRE_REQUEST)
    /// The answer to a request or query.
    package static let reply = Kind(CYC_WIRE_REPLY)
    /// A read that one host forwards to another.
    package static let query = Kind(CYC_WIRE_QUERY)
    /// The first frame of a snapshot: everything except the state machine's state.
    package static let snapshotHead = Kind(CYC_WIRE_SNAPSHOT_HEAD)
    /// A part of a snapshot's state.
    package static let snapshotPart = Kind(CYC_WIRE_SNAPSHOT_PART)
    /// The last frame of a snapshot.
    package static let snapshotEnd = Kind(CYC_WIRE_SNAPSHOT_END)
    /// Offers a snapshot to a peer that needs compacted slots.
    package static let snapshotOffer = Kind(CYC_WIRE_SNAPSHOT_OFFER)
    /// Requests a frame of an offered snapshot.
    package static let snapshotPull = Kind(CYC_WIRE_SNAPSHOT_PULL)
    /// Broadcast: best-effort bytes from the layer above, addressed to the node rather than a
    /// group.
    package static let notice = Kind(CYC_WIRE_NOTICE)
  }

  /// The reason why bytes are not a valid frame.
  package struct Fault: Error, Hashable, Sendable, CustomStringConvertible {
    private let status: Int32
    fileprivate init(_ status: Int32) { self.status = status }
    private init(_ status: cyc_wire_status) { self.status = status.rawValue }

    /// Fewer bytes than a header.
    package static let short = Fault(CYC_WIRE_SHORT)
    /// The size is below a header's, or beyond the bytes given.
    package static let size = Fault(CYC_WIRE_SIZE)
    /// The frame belongs to another cluster, or is damaged.
    package static let cluster = Fault(CYC_WIRE_CLUSTER)
    /// The header is damaged.
    package static let header = Fault(CYC_WIRE_HEADER)
    /// An intact header of another version or an unknown kind.
    package static let format = Fault(CYC_WIRE_FORMAT)
    /// The header is intact, the body is damaged.
    package static let body = Fault(CYC_WIRE_BODY)

    /// A description of the fault.
    package var description: String {
      switch self {
      case .short: "frame is shorter than a header"
      case .size: "invalid frame size"
      case .cluster: "frame belongs to another cluster"
      case .header: "header checksum does not match"
      case .format: "unknown version or kind"
      default: "body checksum does not match"
      }
    }
  }

  /// Makes the header of a frame with a body of `bodyByteCount` bytes; all other fields are zero.
  package init(kind: Kind, cluster: UInt64, group: UInt32, sender: NodeID, bodyByteCount: Int = 0) {
    precondition(bodyByteCount >= 0 && bodyByteCount <= Int(UInt32.max) - WireHeader.byteCount)
    fields.size = UInt32(WireHeader.byteCount + bodyByteCount)
    fields.kind = kind.rawValue
    fields.cluster = cluster
    fields.group = group
    fields.sender = sender.rawValue
  }

  /// Verifies the frame at the start of the bytes, header and body, and reads its header.
  ///
  /// More frames may follow: `frameByteCount` says where.
  /// - Complexity: O(*n*) in the size of the frame.
  package init(verifying bytes: RawSpan, cluster: UInt64) throws(Fault) {
    let status = unsafe bytes.withUnsafeBytes { bytes in
      unsafe bytes.baseAddress.map { unsafe cyc_wire_verify($0, bytes.count, cluster) }
        ?? CYC_WIRE_SHORT.rawValue
    }
    guard status == CYC_WIRE_OK.rawValue else { throw Fault(status) }
    self.init(trusting: bytes)
  }

  /// Verifies the header at the start of the bytes; the body may be absent or damaged.
  package init(verifyingHeaderOf bytes: RawSpan, cluster: UInt64) throws(Fault) {
    let status = unsafe bytes.withUnsafeBytes { bytes in
      unsafe bytes.baseAddress.map { unsafe cyc_wire_verify_header($0, bytes.count, cluster) }
        ?? CYC_WIRE_SHORT.rawValue
    }
    guard status == CYC_WIRE_OK.rawValue else { throw Fault(status) }
    self.init(trusting: bytes)
  }

  /// Reads the header of a frame that was verified before.
  package init(trusting frame: RawSpan) {
    precondition(frame.byteCount >= WireHeader.byteCount)
    fields = unsafe frame.withUnsafeBytes { unsafe cyc_wire_load($0.baseAddress!) }
  }

  /// Checksums the body, which follows the first 128 bytes of `frame`, and writes the header into
  /// those bytes.
  package mutating func seal(_ frame: inout MutableRawSpan) {
    precondition(frame.byteCount == frameByteCount)
    unsafe frame.withUnsafeMutableBytes { unsafe cyc_wire_seal($0.baseAddress!, &fields) }
  }

  /// Writes the header into 128 bytes, for a body whose checksum the header already carries.
  package mutating func reseal(_ header: inout MutableRawSpan) {
    precondition(header.byteCount >= WireHeader.byteCount)
    unsafe header.withUnsafeMutableBytes { unsafe cyc_wire_reseal($0.baseAddress!, &fields) }
  }

  /// Like `seal(_:)`, for `frameByteCount` bytes of raw memory that already hold the body.
  package mutating func seal(_ frame: UnsafeMutableRawPointer) {
    unsafe cyc_wire_seal(frame, &fields)
  }

  /// Like `reseal(_:)`, for raw memory.
  package mutating func reseal(_ header: UnsafeMutableRawPointer) {
    unsafe cyc_wire_reseal(header, &fields)
  }

  /// The checksum that a frame of this cluster carries for a body.
  package static func checksum(ofBody body: RawSpan, cluster: UInt64) -> Checksum {
    var checksum = Checksum(low: 0, high: 0)
    unsafe body.withUnsafeBytes {
      unsafe cyc_wire_checksum(
        $0.baseAddress, $0.count, cluster, &checksum.low, &checksum.high)
    }
    return checksum
  }
}

extension WireHeader {
  /// The size of the whole frame in bytes.
  @usableFromInline package var frameByteCount: Int { Int(fields.size) }
  /// The size of the body in bytes.
  @usableFromInline package var bodyByteCount: Int { Int(fields.size) - WireHeader.byteCount }
  /// The type of the frame.
  @usableFromInline package var kind: Kind { Kind(rawValue: fields.kind) }
  /// Flags whose meaning depends on the kind.
  @usableFromInline package var flags: UInt16 {
    get { fields.flags }
    set { fields.flags = newValue }
  }
  /// The hash of the cluster's name.
  @usableFromInline package var cluster: UInt64 { fields.cluster }
  /// The Paxos group.
  @usableFromInline package var group: UInt32 { fields.group }
  /// The number of the membership that the sender acts in.
  @usableFromInline package var configuration: UInt32 {
    get { fields.configuration }
    set { fields.configuration = newValue }
  }
  /// The ballot.
  @usableFromInline package var ballot: Ballot {
    get { Ballot(round: fields.round, node: NodeID(fields.node)) }
    set {
      fields.round = newValue.round
      fields.node = newValue.node.rawValue
    }
  }
  /// The node that encoded the frame; for an entry, its proposer.
  @usableFromInline package var sender: NodeID {
    get { NodeID(fields.sender) }
    set { fields.sender = newValue.rawValue }
  }
  /// A slot whose meaning depends on the kind.
  @usableFromInline package var slot: Slot {
    get { fields.slot }
    set { fields.slot = newValue }
  }
  /// A commit index whose meaning depends on the kind.
  @usableFromInline package var commit: Slot {
    get { fields.commit }
    set { fields.commit = newValue }
  }
  /// The log time of an entry, in milliseconds since 1970.
  @usableFromInline package var time: UInt64 {
    get { fields.time }
    set { fields.time = newValue }
  }
  /// A value whose meaning depends on the kind.
  @usableFromInline package var token: UInt64 {
    get { fields.token }
    set { fields.token = newValue }
  }
  /// A state digest, in the kinds that carry one; otherwise zero.
  @usableFromInline package var chain: UInt64 {
    get { fields.chain }
    set { fields.chain = newValue }
  }
  /// The checksum of the body; set by `seal`.
  @usableFromInline package var bodyChecksum: Checksum {
    get { Checksum(low: fields.body_low, high: fields.body_high) }
    set {
      fields.body_low = newValue.low
      fields.body_high = newValue.high
    }
  }
  /// The number of entries or requests in the body.
  @usableFromInline package var count: UInt32 {
    get { fields.count }
    set { fields.count = newValue }
  }
  /// A second value whose meaning depends on the kind.
  @usableFromInline package var extra: UInt64 {
    get { fields.extra }
    set { fields.extra = newValue }
  }
}
