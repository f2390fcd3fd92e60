/// Commands in one buffer, which a task proposes with one suspension.
public struct ProposalBatch: Sendable {
  /// `{ u32 size, u32 group, bytes }` for each command, and then spare room.
  private var bytes: [UInt8] = []
  private var end = 0
  private(set) var refusals: [Int: ReplicationError] = [:]
  private let expectedCount: Int
  /// The number of commands.
  public private(set) var count = 0

  /// These bound the time for which a batch holds up its reactor.
  private static let countMax = 1 << 20
  private static let byteCountMax = 64 << 20
  private static let headerBytes = 8
  /// The group of a refused command.
  private static let noGroup = UInt32.max

  /// Makes an empty batch, with room for about `count` commands.
  public init(expecting count: Int = 16) { expectedCount = min(max(count, 1), 4096) }

  /// Adds a copy of a command.
  public mutating func append(_ command: RawSpan) { append(command, group: 0) }

  /// Adds a copy of a command.
  public mutating func append(_ command: [UInt8]) { append(command.rawSpan, group: 0) }

  @usableFromInline package mutating func append(_ command: RawSpan, group: UInt32) {
    let (start, size) = (end, command.byteCount)
    (end, count) = (start + Self.headerBytes + size, count + 1)
    if isTooLarge { return }
    if end > bytes.count { grow(keeping: start) }
    unsafe bytes.withUnsafeMutableBytes { all in
      let target = unsafe all.baseAddress.unsafelyUnwrapped + start
      unsafe target.storeBytes(of: UInt32(size), as: UInt32.self)
      unsafe (target + 4).storeBytes(of: group, as: UInt32.self)
      unsafe command.withUnsafeBytes {
        unsafe UnsafeMutableRawBufferPointer(start: target + Self.headerBytes, count: size)
          .copyMemory(from: $0)
      }
    }
  }

  private mutating func grow(keeping used: Int) {
    let size = max(end, used == 0 ? expectedCount * min(end + 4, 256) : 2 * bytes.count)
    var larger = [UInt8](repeating: 0, count: size)
    if used > 0 { larger.replaceSubrange(..<used, with: bytes[..<used]) }
    bytes = larger
  }

  /// Adds a command that is not to be submitted.
  @usableFromInline package mutating func append(refusal: ReplicationError) {
    refusals[count] = refusal
    append(RawSpan(), group: Self.noGroup)
  }

  @usableFromInline package var isTooLarge: Bool {
    count > Self.countMax || end - count * Self.headerBytes > Self.byteCountMax
  }

  func checkLimits() throws(ReplicationError) {
    guard isTooLarge else { return }
    throw ReplicationError(
      .notDone,
      "no command was proposed (not done): a batch may have at most \(Self.countMax) commands and "
        + "\(Self.byteCountMax >> 20) MiB; split it")
  }

  /// Passes each command to submit, with its position and group, in order.
  package func forEach(_ body: (Int, UInt32, RawSpan) -> Void) {
    let all = bytes.rawSpan
    var offset = 0
    for position in 0..<count {
      let (size, group) = unsafe all.unsafeLoadUnaligned(
        fromByteOffset: offset, as: (UInt32, UInt32).self)
      offset += Self.headerBytes + Int(size)
      if group != Self.noGroup {
        body(position, group, all.extracting(offset - Int(size)..<offset))
      }
    }
  }
}
