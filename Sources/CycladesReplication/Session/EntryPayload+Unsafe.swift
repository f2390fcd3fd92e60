import CycladesPaxos
import CycladesTransport

/// The bytes of an entry: one frame that is received, sent, logged and held without copying.
///
/// A leader builds a new entry after room for its header, which is written once the slot and ballot
/// are known. The body is copied only when a later leader proposes it again with another header.
final class EntryPayload: Payload {
  /// The header fields that belong to the value and do not change with the ballot.
  let time: UInt64
  let count: UInt32
  /// The leader's state size limit (`BoundedMachine`), or in a no-op the seed (`SeededMachine`). 0
  /// in entries of builds before the first release.
  let extra: UInt64
  /// Whether this run of this node made the entry. That is true for at most one replica.
  let isOwn: Bool
  private var frame: Bytes
  private var sealedIn: Ballot?

  /// The flag of an entry whose body is a membership.
  private static let membershipFlag: UInt16 = 1

  /// Wraps a verified frame from a peer or the log; `nil` if its body does not match its flags.
  init?(_ frame: Bytes, _ header: WireHeader) {
    time = header.time
    count = header.count
    extra = header.extra
    isOwn = false
    self.frame = frame
    sealedIn = header.ballot
    var membership: Membership?
    if header.flags == EntryPayload.membershipFlag {
      membership = Membership(
        decoding: [UInt8](copying: frame.span.extracting(WireHeader.byteCount..<frame.byteCount)))
    }
    super.init(
      byteCount: frame.byteCount, checksum: header.bodyChecksum,
      isNoop: header.count == 0 && header.flags == 0, membership: membership)
    if header.flags != 0 && membership == nil { return nil }
  }

  /// Wraps a new body of `count` requests, or a membership, after 128 free bytes that only this
  /// object may write.
  init(
    unsealed frame: Bytes, count: Int, membership: Membership? = nil, time: UInt64,
    extra: UInt64 = 0, cluster: UInt64
  ) {
    self.time = time
    self.count = UInt32(count)
    self.extra = extra
    isOwn = true
    self.frame = frame
    let body = frame.span.extracting(WireHeader.byteCount..<frame.byteCount)
    super.init(
      byteCount: frame.byteCount, checksum: WireHeader.checksum(ofBody: body, cluster: cluster),
      isNoop: count == 0 && membership == nil, membership: membership)
  }

  /// An entry that changes the group's membership.
  static func changing(
    to membership: Membership, time: UInt64, cluster: UInt64, pool: BufferPool
  ) -> EntryPayload {
    let encoded = membership.encoded
    do {
      var buffer = try Buffer(
        minimumCapacity: WireHeader.byteCount + encoded.count, owedBy: pool)
      buffer.appendZeros(WireHeader.byteCount)
      buffer.append(encoded)
      return EntryPayload(
        unsealed: buffer.freeze(), count: 0, membership: membership, time: time, cluster: cluster)
    } catch {
      fatalError("out of memory for a membership: \(error)")
    }
  }

  /// An entry without requests, which only moves log time.
  static func empty(
    time: UInt64, extra: UInt64 = 0, cluster: UInt64, pool: BufferPool
  ) -> EntryPayload {
    do {
      var buffer = try Buffer(minimumCapacity: WireHeader.byteCount, owedBy: pool)
      buffer.appendZeros(WireHeader.byteCount)
      return EntryPayload(
        unsealed: buffer.freeze(), count: 0, time: time, extra: extra, cluster: cluster)
    } catch {
      fatalError("out of memory for an empty entry: \(error)")
    }
  }

  /// The header flags that describe the body.
  private var flags: UInt16 { membership == nil ? 0 : EntryPayload.membershipFlag }

  /// The requests in the entry, or its membership.
  var body: RawSpan {
    @_lifetime(borrow self) get {
      let span = frame.span
      return unsafe _overrideLifetime(
        span.extracting(WireHeader.byteCount..<span.byteCount), borrowing: self)
    }
  }

  /// The frame of `entry`, whose payload this is.
  func frame(
    of entry: Entry, cluster: UInt64, group: UInt32, pool: BufferPool
  ) throws(TransportError) -> Bytes {
    if sealedIn == entry.ballot { return frame }
    if sealedIn != nil {
      // A new leader may re-propose the whole windows of all its groups at once, and needs every
      // entry to make progress, so this may exceed the memory budget.
      var copy = try Buffer(minimumCapacity: frame.byteCount, owedBy: pool)
      copy.append(frame.span)
      frame = copy.freeze()
    }
    var header = WireHeader(
      entry: entry, cluster: cluster, group: group,
      bodyByteCount: frame.byteCount - WireHeader.byteCount)
    header.time = time
    header.count = count
    header.extra = extra
    header.flags = flags
    header.bodyChecksum = checksum
    unsafe header.reseal(frame.exclusiveStart)
    sealedIn = entry.ballot
    return frame
  }
}

extension Bytes {
  /// Writes a request's header into the bytes left free for it after the frame header.
  func stamp(_ header: RequestHeader) {
    precondition(byteCount >= WireHeader.byteCount + RequestHeader.byteCount)
    unsafe header.store(exclusiveStart + WireHeader.byteCount)
  }
}

extension Frames {
  /// The entries in a Paxos frame: the frame itself, or those in its body. `nil` if they do not
  /// match the header.
  static func entries(_ frame: Bytes, _ header: WireHeader, cluster: UInt64) -> [Entry]? {
    switch header.kind {
    case .accept: return EntryPayload(frame, header).map { [header.entry($0)] }
    case .promise, .learn: break
    default: return []
    }
    var entries: [Entry] = []
    var offset = WireHeader.byteCount
    while offset < frame.byteCount {
      let rest = frame.slice(offset..<frame.byteCount)
      guard let inner = try? WireHeader(verifying: rest.span, cluster: cluster),
        inner.kind == .accept, inner.group == header.group
      else { return nil }
      let bytes = rest.slice(0..<inner.frameByteCount)
      guard let payload = EntryPayload(bytes, inner) else { return nil }
      entries.append(inner.entry(payload))
      offset += inner.frameByteCount
    }
    return entries.count == Int(header.count) ? entries : nil
  }
}
