import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Bundles")
struct BundleTests {
  private let pool = BufferPool(budgetBytes: 8 << 20)

  private func header(
    _ kind: WireHeader.Kind, group: UInt32 = 0, size: Int = 0, cluster: UInt64 = 7
  ) -> WireHeader {
    WireHeader(kind: kind, cluster: cluster, group: group, sender: 2, bodyByteCount: size)
  }

  private func frame(_ header: WireHeader, _ body: [UInt8]) throws -> [UInt8] {
    var header = header
    let frame = try Bytes(copying: Array(repeating: 0, count: 128) + body, in: pool)
    frame.seal(&header)
    return frame.span.array
  }

  private func record(_ header: WireHeader, _ body: [UInt8]) throws -> [UInt8] {
    var writer = BundleWriter()
    let whole = try frame(header, body)
    if header.kind == .accept {
      writer.append(entry: whole.rawSpan)
    } else {
      writer.append(header, body.rawSpan)
    }
    var bytes: [UInt8] = []
    writer.drain { bytes = $0.array }
    return bytes
  }

  /// The frame that a record stands for.
  private func expand(_ record: [UInt8]) throws -> [UInt8]? {
    var header = header(.bundle)
    guard let start = header.decodeRecord(record.rawSpan) else { return nil }
    return try frame(header, Array(record[start..<start + header.bodyByteCount]))
  }

  private func deliver(_ bytes: [UInt8], to host: ReplicaHost) throws -> Bool {
    let frame = try Bytes(copying: bytes, in: pool)
    return host.received(frame.span, from: 2) { frame }
  }

  private func bundle(_ records: [UInt8], for host: ReplicaHost) throws -> [UInt8] {
    try frame(header(.bundle, size: records.count, cluster: host.cluster), records)
  }

  @Test(
    "a record stands for its frame, and no prefix of it is a record",
    arguments: [WireHeader.Kind.reply, .accept], [10, 130, 1 << 35, UInt64.max])
  func roundTrip(kind: WireHeader.Kind, value: UInt64) throws {
    let short = UInt32(clamping: value)
    var header = header(kind, group: short, size: 3)
    header.flags = UInt16(clamping: value - 1)
    header.configuration = short - 2
    header.ballot = Ballot(round: value - 3, node: NodeID(short - 4))
    header.slot = value - 5
    header.commit = value - 6
    header.time = value - 7
    header.token = value - 8
    header.chain = value - 9
    header.count = short - 10
    header.extra = value
    let bytes = try record(header, [1, 2, 3])
    #expect(try expand(bytes) == frame(header, [1, 2, 3]))
    for count in bytes.indices { #expect(try expand(Array(bytes[..<count])) == nil) }
  }

  @Test("records have the documented layout, and an entry keeps the bytes that are logged")
  func layout() throws {
    let accepted = WireHeader(
      .accepted(Ballot(round: 3, node: 1), through: 300), cluster: 7, group: 5, sender: 2)
    #expect(try record(accepted, []) == [8, 0, 5, 0, 0, 3, 1, 0xAC, 2, 0, 0, 0, 0, 0, 0])
    let entry = header(.accept, size: 1)
    #expect(try record(entry, [9]) == [7] + frame(entry, [9]))
  }

  @Test("other kinds, numbers that overflow their fields and damaged entries are no records")
  func malformed() throws {
    let zeros = [UInt8](repeating: 0, count: 20)
    let ones = [UInt8](repeating: 0xFF, count: 9)
    #expect(try expand([8] + zeros) != nil)
    for kind in [WireHeader.Kind.hello, .bundle, .pulse, .snapshotPart, .init(rawValue: 200)] {
      #expect(try expand([kind.rawValue] + zeros) == nil)
    }
    let round: [UInt8] = [8, 0, 0, 0, 0] + ones
    let starts: [[UInt8]] = [
      [8, 0xFF, 0xFF, 0xFF, 0xFF, 0x0F], [8, 0, 0x80, 0x80, 0x80, 0x80, 0x10],
      [8, 0, 0, 0x80, 0x80, 4], round + [2], round + ones,
    ]
    for start in starts { #expect(try expand(start + zeros) == nil) }
    #expect(try expand([7] + frame(header(.hello), [])) == nil)
    #expect(try expand(record(header(.accept, size: 1), [9]).dropLast() + [8]) == nil)
  }

  @Test("a host refuses a bundle with any flipped bit, a truncated record or an unknown group")
  func refused() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    let host = trio.hosts[0]
    func accepts(_ bytes: [UInt8]) throws -> Bool {
      try deliver(bytes, to: host)
    }
    let notice = try record(header(.notice, size: 2), [1, 2])
    let intact = try bundle(notice + notice, for: host)
    for bit in 0..<8 * intact.count {
      var damaged = intact
      damaged[bit / 8] ^= 1 << (bit % 8)
      #expect(try !accepts(damaged))
    }
    #expect(try !accepts(bundle(notice.dropLast(), for: host)))
    #expect(try !accepts(bundle(record(header(.accepted, group: 9), []) + notice, for: host)))
    #expect(try !accepts(bundle(record(header(.request, size: 1), [0]) + notice, for: host)))
    #expect(trio.notices == 0)
    #expect(try accepts(intact))
    #expect(trio.notices == 2)
    try trio.stop()
  }

  @Test("messages keep their order across full bundles and large frames, and leave before a stop")
  func order() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    let sizes = [0, 5000, 1] + Array(1900..<1930) + [2, 70_000, 3]
    for size in sizes {
      let notice = [UInt8](repeating: 1, count: size)
      trio.hosts[0].notify(notice.rawSpan, to: 2)
    }
    try trio.run(for: .milliseconds(5))
    #expect(trio.noticeSizes == sizes)
    trio.hosts[0].notify(RawSpan(), to: 2)
    trio.hosts[0].stop()
    try trio.run(for: .milliseconds(5))
    #expect(trio.noticeSizes == sizes + [0])
    try trio.stop()
  }

  private final class Sibling: SiblingHosts {
    var frames: [[UInt8]] = []

    func pass(_ frame: Bytes, from peer: NodeID, incarnation: UInt64, to host: Int) {
      frames.append(frame.span.array)
    }
    func introduce(_ hello: PeerHello) {}
    func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int) { (0, 0) }
  }

  @Test("records for the groups of another reactor are passed on as the frames they stand for")
  func siblings() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), reactors: 2)
    let (host, sibling) = (trio.hosts[0], Sibling())
    host.siblings = sibling
    let headers = zip([.accept, .notice, .reply], [1, 0, 1]).map {
      header($0, group: $1, size: 1, cluster: host.cluster)
    }
    let bytes = try bundle(headers.flatMap { try record($0, [9]) }, for: host)
    #expect(try deliver(bytes, to: host))
    #expect(try sibling.frames == [frame(headers[0], [9]), frame(headers[2], [9])])
    #expect(trio.notices == 1)
    try trio.stop()
  }
}
