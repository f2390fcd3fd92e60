import CycladesPaxos

/// Encodes a `PeerHello` as a sequence of fields: `u16 size  u8 tag  value`, where the size counts
/// the tag. The frame's header has only the sender and `flag`.
///
/// A field with its default value is left out. A reader skips unknown tags, and the bytes that follow
/// the part of a value that it knows, so a later release may add both.
enum TaggedHello {
  /// The `flags` of the frame's header.
  static let flag: UInt16 = 0x8000

  /// The numbers are on the wire and must never change. 48 is taken; see `LegacyHello`.
  private enum Tag: UInt8 {
    case purpose = 1
    case address = 2
    case bootID = 3
    case share = 4
    case compatibility = 5
    case placement = 6
    case initialState = 7
    case lease = 8
    case origin = 9
    case source = 10
    case epochs = 11
    case app = 12
    case announcement = 13
    case conflict = 14
    case hasEntries = 15
    case recordedFolder = 16
    case introduction = 17
  }

  /// Leaves room for the fields of later releases.
  private static let bodyBytesMax = 64 << 10

  static func encode(_ hello: PeerHello, cluster: UInt64) -> (header: WireHeader, body: [UInt8]) {
    var body = Reply()
    func add(_ tag: Tag, _ value: [UInt8]...) {
      let bytes = value.joined()
      body.append(littleEndian: UInt16(1 + bytes.count))
      body.append(tag.rawValue)
      body.append(contentsOf: bytes)
    }
    let blank = PeerHello(sender: hello.sender)
    if hello.purpose != blank.purpose { add(.purpose, [hello.purpose.rawValue]) }
    if !hello.address.isEmpty { add(.address, Array(hello.address.utf8)) }
    if case let boot = hello.bootID, boot != blank.bootID {
      add(.bootID, bytes(boot.incarnation), bytes(boot.generation), bytes(boot.number))
    }
    if hello.share != blank.share {
      add(.share, bytes(UInt16(hello.share.index)), bytes(UInt16(hello.share.count)))
    }
    if case let versions = hello.compatibility, versions != blank.compatibility {
      add(
        .compatibility, bytes(versions.supportedVersion), bytes(versions.requiredVersion),
        [versions.architecture?.rawValue ?? 0])
    }
    if hello.placement != 0 { add(.placement, bytes(hello.placement)) }
    if hello.initialState != 0 { add(.initialState, bytes(hello.initialState)) }
    if let lease = hello.lease { add(.lease, bytes(lease.duration), bytes(lease.maximumDrift)) }
    if let origin = hello.origin { add(.origin, bytes(origin)) }
    if hello.source != blank.source { add(.source, bytes(hello.source.rawValue)) }
    if hello.epochs != blank.epochs { add(.epochs, hello.epochs.encoded) }
    if let app = hello.app { add(.app, app.encoded) }
    if !hello.announcement.isEmpty { add(.announcement, hello.announcement) }
    if let conflict = hello.conflict { add(.conflict, [conflict.rawValue]) }
    if hello.hasEntries { add(.hasEntries) }
    if let folder = hello.recordedFolder { add(.recordedFolder, bytes(folder)) }
    if let introduction = hello.introduction { add(.introduction, introduction.encoded) }

    var header = WireHeader(
      kind: .hello, cluster: cluster, group: 0, sender: hello.sender, bodyByteCount: body.byteCount)
    header.flags = flag
    return (header, body.bytes)
  }

  private static func bytes(_ number: some FixedWidthInteger) -> [UInt8] {
    var output = Reply()
    output.append(littleEndian: number)
    return output.bytes
  }

  /// `nil` if a field is cut short or has an impossible value.
  static func decode(_ header: WireHeader, _ body: RawSpan) -> PeerHello? {
    guard header.kind == .hello, body.byteCount <= bodyBytesMax else { return nil }
    var hello = PeerHello(sender: header.sender)
    var input = ByteReader(body)
    while !input.isAtEnd {
      guard let size = input.read(UInt16.self), size > 0, let number = input.read(UInt8.self),
        let value = input.read(byteCount: Int(size) - 1)
      else { return nil }
      guard let tag = Tag(rawValue: number) else { continue }
      guard decode(tag, value, into: &hello) else { return nil }
    }
    return hello
  }

  private static func decode(_ tag: Tag, _ value: [UInt8], into hello: inout PeerHello) -> Bool {
    var input = ByteReader(value.rawSpan)
    switch tag {
    case .purpose:
      guard let purpose = value.first.flatMap(PeerHello.Purpose.init) else { return false }
      hello.purpose = purpose
    case .address: hello.address = String(decoding: value, as: UTF8.self)
    case .bootID:
      guard let incarnation = input.read(UInt64.self), let generation = input.read(UInt64.self),
        let number = input.read(UInt32.self)
      else { return false }
      hello.bootID = BootID(incarnation: incarnation, generation: generation, number: number)
    case .share:
      guard let index = input.read(UInt16.self), let count = input.read(UInt16.self), index < count
      else { return false }
      hello.share = HostShare(index: Int(index), count: Int(count))
    case .compatibility:
      guard let supported = input.read(UInt32.self), let required = input.read(UInt32.self),
        let architecture = input.read(UInt8.self)
      else { return false }
      hello.compatibility = Compatibility(
        supportedVersion: supported, requiredVersion: required,
        architecture: Architecture.decode(architecture))
    case .placement:
      guard let placement = input.read(UInt64.self) else { return false }
      hello.placement = placement
    case .initialState:
      guard let initialState = input.read(UInt64.self) else { return false }
      hello.initialState = initialState
    case .lease:
      guard let duration = input.read(UInt64.self), let drift = input.read(UInt64.self) else {
        return false
      }
      hello.lease = Lease(duration: duration, maximumDrift: drift)
    case .origin:
      guard let origin = input.read(UInt64.self) else { return false }
      hello.origin = origin
    case .source:
      guard let source = input.read(UInt64.self) else { return false }
      hello.source = FoundingSource(rawValue: source)
    case .epochs:
      guard let epochs = NodeEpochs(decoding: value) else { return false }
      hello.epochs = epochs
    case .app:
      guard let app = AppAnnouncement(decoding: value) else { return false }
      hello.app = app
    case .announcement: hello.announcement = value
    case .conflict:
      guard let code = value.first else { return false }
      hello.conflict = BootConflict(rawValue: code) ?? .unknown
    case .hasEntries: hello.hasEntries = true
    case .recordedFolder:
      guard let folder = input.read(UInt64.self) else { return false }
      hello.recordedFolder = folder
    case .introduction:
      guard let introduction = Introduction(decoding: value.rawSpan) else { return false }
      hello.introduction = introduction
    }
    return true
  }
}
