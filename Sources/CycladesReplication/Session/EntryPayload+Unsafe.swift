import CycladesPaxos
import CycladesTransport

/// The bytes of an entry: one frame that is received, sent, logged and held without copying.
///
/// A leader builds a new entry after room for its header, which is written once the slot and ballot
/// are known. The body is copied only when a later leader proposes it again with another header.
final class EntryPayload: Payload {
  struct Content {
    /// `nil` while the object waits to be reused.
    fileprivate var frame: ByteSlice?
    fileprivate var sealedIn: Ballot?
    fileprivate let checksum: Checksum
    fileprivate let time: UInt64
    fileprivate let extra: UInt64
    fileprivate let count: UInt32
    fileprivate let isOwn: Bool

    /// A verified frame from a peer or the log.
    init(_ frame: ByteSlice, _ header: WireHeader) {
      self.frame = frame
      sealedIn = header.ballot
      checksum = header.bodyChecksum
      time = header.time
      extra = header.extra
      count = header.count
      isOwn = false
    }

    /// A new body of `count` requests, after 128 free bytes that only the payload may write.
    init(unsealed frame: ByteSlice, count: Int, time: UInt64, extra: UInt64 = 0, cluster: UInt64) {
      self.frame = frame
      checksum = WireHeader.checksum(
        ofBody: frame.span.extracting(droppingFirst: WireHeader.byteCount), cluster: cluster)
      self.time = time
      self.extra = extra
      self.count = UInt32(count)
      isOwn = true
    }
  }

  /// Unchecked, because no access spans a call.
  @safe @exclusivity(unchecked) private var content: Content

  /// The header fields that belong to the value and do not change with the ballot.
  var time: UInt64 { content.time }
  var count: UInt32 { content.count }
  /// The leader's state size limit (`BoundedMachine`), or in a no-op the seed (`SeededMachine`). 0
  /// in entries of builds before the first release.
  var extra: UInt64 { content.extra }
  /// Whether this run of this node made the entry. That is true for at most one replica.
  var isOwn: Bool { content.isOwn }

  /// The flag of an entry whose body is a membership.
  private static let membershipFlag: UInt16 = 1

  init(_ content: Content, membership: Membership? = nil) {
    self.content = content
    super.init(
      byteCount: content.frame!.byteCount, checksum: content.checksum,
      isNoop: content.count == 0 && membership == nil, membership: membership)
  }

  /// Wraps a verified frame from a peer or the log; `nil` if its body does not match its flags.
  convenience init?(_ frame: ByteSlice, _ header: WireHeader) {
    var membership: Membership?
    if header.flags == EntryPayload.membershipFlag {
      membership = Membership(
        decoding: [UInt8](copying: frame.span.extracting(droppingFirst: WireHeader.byteCount)))
    }
    if header.flags != 0 && membership == nil { return nil }
    self.init(Content(frame, header), membership: membership)
  }

  /// Whether the body holds requests. Only such payloads are reused.
  var hasRequests: Bool { !isNoop && membership == nil }

  /// Releases the frame of a payload that nothing else refers to.
  func clear() { content.frame = nil }

  /// Gives a cleared payload other requests.
  func reuse(for content: Content) {
    precondition(self.content.frame == nil && content.count > 0)
    self.content = content
    reuse(byteCount: content.frame!.byteCount, checksum: content.checksum)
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
        Content(unsealed: ByteSlice(buffer.freeze()), count: 0, time: time, cluster: cluster),
        membership: membership)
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
        Content(
          unsealed: ByteSlice(buffer.freeze()), count: 0, time: time, extra: extra, cluster: cluster
        ))
    } catch {
      fatalError("out of memory for an empty entry: \(error)")
    }
  }

  /// The header flags that describe the body.
  private var flags: UInt16 { membership == nil ? 0 : EntryPayload.membershipFlag }

  /// The requests in the entry, or its membership.
  var body: RawSpan {
    @_lifetime(borrow self) get {
      let start = unsafe content.frame!.unsafeStart
      let span = unsafe RawSpan(_unsafeStart: start, byteCount: byteCount)
      return unsafe _overrideLifetime(
        span.extracting(WireHeader.byteCount..<span.byteCount), borrowing: self)
    }
  }

  /// The frame of `entry`, whose payload this is.
  func frame(
    of entry: Entry, cluster: UInt64, group: UInt32, pool: BufferPool
  ) throws(TransportError) -> ByteSlice {
    var frame = content.frame!
    if content.sealedIn == entry.ballot { return frame }
    if content.sealedIn != nil {
      // A new leader may re-propose the whole windows of all its groups at once, and needs every
      // entry to make progress, so this may exceed the memory budget.
      var copy = try Buffer(minimumCapacity: frame.byteCount, owedBy: pool)
      copy.append(frame.span)
      frame = ByteSlice(copy.freeze())
      content.frame = frame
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
    content.sealedIn = entry.ballot
    return frame
  }
}

extension ByteSlice {
  /// Writes a request's header into the bytes left free for it after the frame header.
  func stamp(_ header: RequestHeader) {
    precondition(byteCount >= WireHeader.byteCount + RequestHeader.byteCount)
    unsafe header.store(exclusiveStart + WireHeader.byteCount)
  }
}

extension Frames {
  /// The entries in the body of a `promise` or `learn`; `nil` if they do not match the header.
  static func entries(in body: ByteSlice, _ header: WireHeader, cluster: UInt64) -> [Entry]? {
    var entries: [Entry] = []
    var offset = 0
    while offset < body.byteCount {
      let rest = body.dropFirst(offset)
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
