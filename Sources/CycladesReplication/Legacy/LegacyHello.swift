import CycladesPaxos

/// Maps a `PeerHello` to and from the layout of release 0.5.0, which reads no other. This file and
/// `HelloNegotiation` can go once nodes no longer upgrade from that release.
///
/// The layout borrows fields of the frame's header, and its body is
///
/// ```
///   u16 size  address  announcement  [epochs  u8 count  "APPE"]  [u64 source  "APPS"]  [app  "APPA"]
/// ```
///
/// The optional parts are found from the end. A probe has neither an incarnation nor a placement, a
/// watchdog sends a heartbeat, and the `Introduction` is the body of a link's heartbeat.
enum LegacyHello {
  /// The flag of a watchdog's heartbeat.
  static let fromWatchdog: UInt16 = 2

  /// The `group` of the answer to a probe, and of a probe whose sender has entries.
  private static let blankGroup: UInt32 = 0x100
  private static let runningGroup: UInt32 = 0x101
  private static let noOrigin: UInt64 = 1
  private static let versionMask: UInt32 = 0xfff
  private static let bodyBytesMax = 2048
  private static let epochsMarker = Array("APPE".utf8)
  private static let sourceMarker = Array("APPS".utf8)
  private static let appMarker = Array("APPA".utf8)

  /// Makes a tagged hello read as a probe too, which release 0.5.0 answers with its own hello, and
  /// neither logs nor records.
  ///
  /// A probe's body begins with an address. A tagged reader skips this one as a field with the unknown
  /// tag "0".
  static func disguiseAsProbe(_ frame: (header: WireHeader, body: [UInt8]), of hello: PeerHello)
    -> (header: WireHeader, body: [UInt8])
  {
    var body = Reply()
    body.append(sized: "0.0.0.0:0")
    body.append(contentsOf: frame.body)
    var header = WireHeader(
      kind: .hello, cluster: frame.header.cluster,
      group: hello.purpose == .probe ? group(of: hello) : 0, sender: hello.sender,
      bodyByteCount: body.byteCount)
    header.flags = frame.header.flags
    return (header, body.bytes)
  }

  static func encode(_ hello: PeerHello, cluster: UInt64) -> (header: WireHeader, body: [UInt8]) {
    if hello.purpose == .watchdog {
      var header = WireHeader(kind: .pulse, cluster: cluster, group: 0, sender: hello.sender)
      header.flags = fromWatchdog
      header.extra = hello.bootID.incarnation
      header.count = hello.bootID.number
      return (header, [])
    }
    let body = body(of: hello)
    var header = WireHeader(
      kind: .hello, cluster: cluster, group: group(of: hello), sender: hello.sender,
      bodyByteCount: body.count)
    if hello.purpose == .probe { return (header, body) }
    let versions = hello.compatibility
    header.configuration =
      versions.supportedVersion | versions.requiredVersion << 12
      | UInt32(versions.architecture?.rawValue ?? 0) << 24
    header.token = hello.bootID.incarnation
    header.ballot = Ballot(round: hello.bootID.generation, node: NodeID(hello.bootID.number))
    header.flags = UInt16(hello.share.index)
    header.count = UInt32(hello.share.count)
    header.extra = hello.placement
    header.chain = hello.initialState
    header.time = hello.lease?.duration ?? 0
    header.slot = hello.recordedFolder ?? hello.lease?.maximumDrift ?? 0
    header.commit = hello.origin ?? noOrigin
    return (header, body)
  }

  private static func group(of hello: PeerHello) -> UInt32 {
    if hello.hasEntries { return runningGroup }
    return hello.recordedFolder != nil ? blankGroup : UInt32(hello.conflict?.rawValue ?? 0)
  }

  private static func body(of hello: PeerHello) -> [UInt8] {
    var body = Reply()
    body.append(sized: hello.address)
    body.append(contentsOf: hello.announcement)
    guard let app = hello.app else { return body.bytes }
    if case let epochs = hello.epochs.encoded, !epochs.isEmpty {
      body.append(contentsOf: epochs)
      body.append(UInt8(epochs.count / NodeEpochs.entryByteCount))
      body.append(contentsOf: epochsMarker)
    }
    if hello.source != .initialState {
      body.append(littleEndian: hello.source.rawValue)
      body.append(contentsOf: sourceMarker)
    }
    return body.bytes + app.encoded + appMarker
  }

  /// `nil` if the frame is no hello.
  static func decode(_ header: WireHeader, _ body: RawSpan) -> PeerHello? {
    var hello = PeerHello(format: .legacy, sender: header.sender)
    if header.kind == .pulse, header.flags & fromWatchdog != 0 {
      hello.purpose = .watchdog
      hello.bootID = BootID(incarnation: header.extra, generation: 0, number: header.count)
      return hello
    }
    var input = ByteReader(body)
    guard header.kind == .hello, body.byteCount <= bodyBytesMax,
      let address = input.readSizedString(), let rest = input.read(byteCount: input.remainingCount)
    else { return nil }
    hello.address = address
    hello.hasEntries = header.group == runningGroup
    if header.token == 0, header.extra == 0 {
      hello.purpose = .probe
      return hello
    }
    guard UInt32(header.flags) < max(1, header.count), header.count <= UInt16.max else {
      return nil
    }
    hello.share = HostShare(index: Int(header.flags), count: max(1, Int(header.count)))
    // Release 0.1.0 sends no versions.
    hello.compatibility = Compatibility(
      supportedVersion: max(1, header.configuration & versionMask),
      requiredVersion: max(1, header.configuration >> 12 & versionMask),
      architecture: Architecture.decode(UInt8(header.configuration >> 24)))
    hello.bootID = BootID(
      incarnation: header.token, generation: header.ballot.round,
      number: header.ballot.node.rawValue)
    hello.placement = header.extra
    hello.initialState = header.chain
    if header.commit > noOrigin { hello.origin = header.commit }
    if header.group == blankGroup || header.group == runningGroup {
      hello.recordedFolder = header.slot
    } else if header.time != 0 || header.slot != 0 {
      hello.lease = Lease(duration: header.time, maximumDrift: header.slot)
    }
    if header.group != 0, hello.recordedFolder == nil {
      hello.conflict = UInt8(exactly: header.group).flatMap(BootConflict.init) ?? .unknown
    }
    decodeParts(rest, into: &hello)
    return hello
  }

  private static func decodeParts(_ bytes: [UInt8], into hello: inout PeerHello) {
    var rest = bytes[...]
    func take(_ byteCount: Int, before marker: [UInt8]) -> [UInt8]? {
      guard rest.count >= byteCount + marker.count, rest.suffix(marker.count) == marker[...] else {
        return nil
      }
      defer { rest = rest.dropLast(byteCount + marker.count) }
      return Array(rest.dropLast(marker.count).suffix(byteCount))
    }
    defer { hello.announcement = Array(rest) }
    guard let app = take(AppAnnouncement.byteCount, before: appMarker) else { return }
    hello.app = AppAnnouncement(decoding: app)
    if let source = take(8, before: sourceMarker) {
      hello.source = FoundingSource(
        rawValue: source.rawSpan.littleEndianInteger(as: UInt64.self) ?? 0)
    }
    if let count = rest.dropLast(epochsMarker.count).last,
      let entries = take(Int(count) * NodeEpochs.entryByteCount + 1, before: epochsMarker)
    {
      hello.epochs = NodeEpochs(decoding: entries.dropLast()) ?? NodeEpochs()
    }
  }
}
