import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("The formats of the hello")
struct HelloTests {
  private static let cluster = HostConfiguration.hash(ofCluster: "cyclades")
  private let pool = BufferPool(budgetBytes: 8 << 20)

  private func sealed(_ frame: (header: WireHeader, body: [UInt8])) -> [UInt8] {
    var header = frame.header
    let bytes = try! Bytes(
      copying: [UInt8](repeating: 0, count: WireHeader.byteCount) + frame.body, in: pool)
    bytes.seal(&header)
    return bytes.span.array
  }

  private func decode(_ bytes: [UInt8], as format: HelloFormat = .tagged) -> PeerHello? {
    try? PeerHello(decoding: bytes.rawSpan, cluster: Self.cluster, newestFormat: format)
  }

  private func frame(_ hello: PeerHello) -> [UInt8] { sealed(hello.encoded(cluster: Self.cluster)) }

  /// A hello's frame with another body, and valid checksums.
  private func frame(_ hello: PeerHello, body: [UInt8]) -> [UInt8] {
    let original = hello.encoded(cluster: Self.cluster).header
    var header = WireHeader(
      kind: original.kind, cluster: Self.cluster, group: original.group, sender: original.sender,
      bodyByteCount: body.count)
    header.flags = original.flags
    header.count = original.count
    header.token = original.token
    header.extra = original.extra
    return sealed((header, body))
  }

  /// A hello with every field that a host sends in the format.
  private func full(_ format: HelloFormat) -> PeerHello {
    var epochs = NodeEpochs()
    epochs[2] = 1
    epochs[70_000] = 4
    var hello = PeerHello(
      format: format, sender: 3, address: "[::1]:7200",
      bootID: BootID(incarnation: .max, generation: 12, number: 77),
      share: HostShare(index: 2, count: 4),
      compatibility: Compatibility(supportedVersion: 9, requiredVersion: 7, architecture: .arm),
      placement: 5, initialState: 6, lease: Lease(), origin: 1 << 40, source: .backup(99),
      epochs: epochs, app: AppAnnouncement(version: 4, needsVersionEntry: true, holdsVersion: true),
      announcement: [1, 2, 3], conflict: .rolledBack)
    if format == .tagged {
      hello.hasEntries = true
      hello.recordedFolder = 0
      hello.introduction = Introduction(
        hasVoted: true, hostName: "node-3", founders: FounderFolders(text: "1:8 3:~9")!)
    }
    return hello
  }

  @Test(
    "every field comes back, and so does its absence", arguments: [HelloFormat.tagged, .legacy])
  func roundTrip(format: HelloFormat) {
    let changes: [(inout PeerHello) -> Void] = [
      { $0.share = HostShare() }, { $0.compatibility = Compatibility() }, { $0.initialState = 0 },
      { $0.lease = nil }, { $0.origin = nil }, { $0.conflict = nil }, { $0.announcement = [] },
      { $0.source = .initialState }, { $0.epochs = NodeEpochs() },
    ]
    for subset in 0..<1 << changes.count {
      var hello = full(format)
      for (index, change) in changes.enumerated() where subset >> index & 1 == 1 { change(&hello) }
      #expect(decode(frame(hello)) == hello)
    }
    let boot = BootID(incarnation: 8, generation: 0, number: 5)
    let others = [
      PeerHello(format: format, purpose: .probe, sender: 1, address: "1.2.3.4:5"),
      PeerHello(format: format, purpose: .probe, sender: 1, hasEntries: true),
      PeerHello(format: format, purpose: .watchdog, sender: 1, bootID: boot),
      PeerHello(format: format, sender: 1, bootID: boot, recordedFolder: 0),
      PeerHello(format: format, sender: 1, bootID: boot, hasEntries: true, recordedFolder: 4),
    ]
    for hello in others { #expect(decode(frame(hello)) == hello) }
  }

  @Test("the hello that a server of 0.5.0 has sent is read, and written with the same bytes")
  func lastRelease() {
    let digits = """
      a600000001010000eb330e0bcb21620b00000000071000010100000000000000
      b131608d01000000000000000000000001000000000000000000000000000000
      9349b1daf7e1fbde0100000000000000f41e6922c6d20c269f18077f97e9302a
      01000000000000002a4fdf4f9e16f332c10c8a7fe93f9edb4b631b630e2275e9
      0f003132372e302e302e313a3337383237343535363920333439353320313237
      2e302e302e31
      """.compactMap(\.hexDigitValue)
    let bytes = stride(from: 0, to: digits.count, by: 2).map {
      UInt8(digits[$0] * 16 + digits[$0 + 1])
    }
    let hello = PeerHello(
      format: .legacy, sender: 1, address: "127.0.0.1:37827",
      bootID: BootID(incarnation: 16_067_684_550_216_599_955, generation: 1, number: 2_371_891_633),
      compatibility: Compatibility(supportedVersion: 7, requiredVersion: 1, architecture: .x86),
      placement: 3_671_302_990_437_764_906, initialState: 1,
      announcement: Array("45569 34953 127.0.0.1".utf8))
    #expect(decode(bytes) == hello)
    #expect(frame(hello) == bytes)
  }

  @Test("the legacy format has an app's parts after the announcement, each before its marker")
  func legacyParts() {
    let parts: [[UInt8]] = [
      [10, 0], Array("[::1]:7200".utf8), [1, 2, 3],
      [2, 0, 0, 0, 1, 0, 0, 0, 0x70, 0x11, 1, 0, 4, 0, 0, 0, 2], Array("APPE".utf8),
      [99, 0, 0, 0, 0, 0, 0, 0], Array("APPS".utf8), [4, 0, 0, 0, 5], Array("APPA".utf8),
    ]
    #expect(full(.legacy).encoded(cluster: Self.cluster).body == Array(parts.joined()))
  }

  @Test func theLargestHelloComesBack() {
    var hello = full(.tagged)
    hello.announcement = [UInt8](repeating: 7, count: PeerHello.announcementBytesMax)
    for node in 1...UInt32(NodeEpochs.countMax - 1) { hello.epochs[NodeID(node)] = node }
    #expect(decode(frame(hello)) == hello)
    hello.announcement.append(7)
    #expect(decode(frame(hello)) == nil)
  }

  @Test("unknown tags, and more bytes in a known field, are skipped")
  func laterRelease() {
    var hello = full(.tagged)
    let body = hello.encoded(cluster: Self.cluster).body
    let unknown: [UInt8] = [3, 0, 200, 1, 2] + [1, 0, 0]
    #expect(decode(frame(hello, body: unknown + body + unknown)) == hello)
    let longerOrigin: [UInt8] = [11, 0, 9] + [42, 0, 0, 0, 0, 0, 0, 0] + [1, 2]
    let otherConflict: [UInt8] = [2, 0, 14, 77]
    hello.origin = 42
    hello.conflict = .unknown
    #expect(decode(frame(hello, body: body + longerOrigin + otherConflict)) == hello)
  }

  @Test("release 0.5.0 reads a tagged hello as a probe, and sees only a probe's warning")
  func disguise() throws {
    let seen = try #require(decode(frame(full(.tagged)), as: .legacy))
    #expect(seen.purpose == .probe && !seen.hasEntries)
    #expect(try SocketAddress(parsing: seen.address).port == 0)
    let warning = PeerHello(purpose: .probe, sender: 1, hasEntries: true)
    #expect(decode(frame(warning), as: .legacy)?.hasEntries == true)
  }

  @Test("a body that ends within a field is malformed, and so is a frame that is cut short")
  func truncation() {
    let hello = full(.tagged)
    let body = hello.encoded(cluster: Self.cluster).body
    var ends = [0]
    while let end = ends.last, end < body.count {
      ends.append(end + 2 + Int(body[end]) + Int(body[end + 1]) << 8)
    }
    for count in 0..<body.count where !ends.contains(count) {
      #expect(decode(frame(hello, body: Array(body[..<count]))) == nil, "\(count) bytes")
    }
    for bytes in [frame(hello), frame(full(.legacy))] {
      #expect((0..<bytes.count).allSatisfy { decode(Array(bytes[..<$0])) == nil })
    }
  }

  @Test(
    "a mutated frame is refused, or is a hello that comes back the same",
    arguments: [HelloFormat.tagged, .legacy])
  func mutation(format: HelloFormat) {
    var random = SplitMix(seed: 1)
    let (hello, rounds) = (full(format), 3000)
    let original = hello.encoded(cluster: Self.cluster).body
    var acceptedCount = 0
    for round in 0..<rounds {
      var body = original
      for _ in 0...Int.random(in: 0..<3, using: &random) where !body.isEmpty {
        let index = Int.random(in: body.indices, using: &random)
        switch Int.random(in: 0..<5, using: &random) {
        case 0: body.remove(at: index)
        case 1: body.insert(.random(in: 0...20, using: &random), at: index)
        case 2: body.removeLast(body.count - index)
        default: body[index] = .random(in: 0...255, using: &random)
        }
      }
      var header = WireHeader(trusting: frame(hello, body: body).rawSpan)
      if round % 4 == 0 {
        header.count = .random(in: 0...5, using: &random) << (round % 8 * 4)
        header.configuration = .random(in: 0 ... .max, using: &random)
      }
      guard var decoded = decode(sealed((header, body))) else { continue }
      acceptedCount += 1
      decoded.format = .tagged
      #expect(decode(frame(decoded)) == decoded, "round \(round)")
    }
    #expect((rounds / 10..<rounds).contains(acceptedCount))
  }
}
