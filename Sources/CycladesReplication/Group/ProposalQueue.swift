import CycladesPaxos
import CycladesTransport
internal import DequeModule

/// The requests that a leader has not proposed yet, which it batches into entries.
struct ProposalQueue {
  private struct Request {
    var body: ByteSlice
    var frame: ByteSlice?
  }

  private(set) var origins = RequestOrigins()
  private var requests: Deque<Request> = []
  private unowned let host: any GroupHost
  private let cluster: UInt64
  private let payloads: PayloadPool

  /// An entry takes no more requests at this size, in bytes.
  private static let entryBytesTarget: Int = 1 << 20
  /// A larger request gets its own entry, because merging it would copy it.
  private static let joinedBytesMax = KeptCommand.byteCountMin
  /// Requests of this size together are worth an entry, or eight times as much from many nodes.
  private static let smallEntryBytes = 4096

  init(host: any GroupHost) {
    self.host = host
    cluster = host.cluster
    payloads = host.payloads
  }

  var isEmpty: Bool { requests.isEmpty }

  /// Whether the requests are too small to be worth an entry.
  var isSmall: Bool {
    var byteCount = 0
    return requests.indices.allSatisfy { index in
      byteCount += requests[index].body.byteCount
      return byteCount < Self.smallEntryBytes * (origins.areMany ? 8 : 1)
    }
  }

  var bodies: [ByteSlice] { requests.map(\.body) }

  mutating func append(_ body: ByteSlice, frame: ByteSlice?) {
    if let header = RequestHeader(body.span) { origins.note(header.origin) }
    requests.append(Request(body: body, frame: frame))
  }

  mutating func removeAll() { requests.removeAll() }

  /// Makes an entry of as many requests as fit; `nil` when memory is short.
  mutating func nextPayload(time: UInt64, extra: UInt64) -> EntryPayload? {
    if let frame = requests[0].frame, requests.count == 1 || isLarge(requests[0].body) {
      requests.removeFirst()
      return payloads.make(
        .init(unsealed: frame, count: 1, time: time, extra: extra, cluster: cluster))
    }
    var count = 0
    var size = WireHeader.byteCount
    while count < requests.count,
      count == 0
        || size + requests[count].body.byteCount <= Self.entryBytesTarget
          && !isLarge(requests[count].body)
    {
      size += requests[count].body.byteCount
      count += 1
    }
    guard let frame = try? host.arena.allocate(size).slice(0..<size) else { return nil }
    var offset = WireHeader.byteCount
    for _ in 0..<count {
      let body = requests.removeFirst().body
      frame.write(body.span, at: offset)
      offset += body.byteCount
    }
    host.copied(size - WireHeader.byteCount)
    return payloads.make(
      .init(unsealed: frame, count: count, time: time, extra: extra, cluster: cluster))
  }

  /// Makes an entry of one command of the leader, in a session of its own; `nil` when memory is short.
  func payload(ofOwn command: [UInt8], session: UInt64, time: UInt64) -> EntryPayload? {
    var items = Reply()
    items.append(sized: command.rawSpan)
    let size = RequestHeader.byteCount + items.byteCount
    let end = WireHeader.byteCount + size
    guard let frame = try? host.arena.allocate(end).slice(0..<end) else { return nil }
    frame.write(items.bytes.rawSpan, at: end - items.byteCount)
    frame.stamp(
      RequestHeader(
        size: size, count: 1, session: session, sequence: 1, floor: 1, origin: host.node.rawValue))
    return payloads.make(.init(unsealed: frame, count: 1, time: time, cluster: cluster))
  }

  private func isLarge(_ body: ByteSlice) -> Bool { body.byteCount >= Self.joinedBytesMax }
}
