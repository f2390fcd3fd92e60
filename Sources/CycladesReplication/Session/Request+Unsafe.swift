import CycladesPaxos
import CycladesTransport

/// The header of a request: the commands that one node batched for one group in one event loop
/// iteration. A request is the unit that is forwarded, logged and deduplicated.
///
/// ```
///  0 u32 size       header and commands        4 u32 count      of commands
///  8 u64 session    of the submitting node    16 u64 sequence   1, 2, 3… per session and group
/// 24 u64 floor      every lower sequence has completed, so its replies may be evicted
/// 32 u32 origin     the submitting node       36 u32 zero
/// 40 count × { u32 size, bytes }
/// ```
///
/// The body of an entry, and of a forwarded frame, is a sequence of requests.
struct RequestHeader: Equatable {
  static let byteCount = 40

  var size: UInt32
  var count: UInt32
  var session: UInt64
  var sequence: UInt64
  var floor: UInt64
  var origin: UInt32

  /// Writes the header's 40 bytes.
  func store(_ target: UnsafeMutableRawPointer) {
    unsafe target.storeBytes(of: size.littleEndian, as: UInt32.self)
    unsafe target.storeBytes(of: count.littleEndian, toByteOffset: 4, as: UInt32.self)
    unsafe target.storeBytes(of: session.littleEndian, toByteOffset: 8, as: UInt64.self)
    unsafe target.storeBytes(of: sequence.littleEndian, toByteOffset: 16, as: UInt64.self)
    unsafe target.storeBytes(of: floor.littleEndian, toByteOffset: 24, as: UInt64.self)
    unsafe target.storeBytes(of: origin.littleEndian, toByteOffset: 32, as: UInt32.self)
    unsafe target.storeBytes(of: 0, toByteOffset: 36, as: UInt32.self)
  }

  /// Decodes a header; `nil` if it is malformed or its request is truncated.
  init?(_ bytes: RawSpan) {
    guard bytes.byteCount >= RequestHeader.byteCount else { return nil }
    size = bytes.littleEndianInteger(at: 0, as: UInt32.self)!
    count = bytes.littleEndianInteger(at: 4, as: UInt32.self)!
    session = bytes.littleEndianInteger(at: 8, as: UInt64.self)!
    sequence = bytes.littleEndianInteger(at: 16, as: UInt64.self)!
    floor = bytes.littleEndianInteger(at: 24, as: UInt64.self)!
    origin = bytes.littleEndianInteger(at: 32, as: UInt32.self)!
    guard size >= RequestHeader.byteCount, size <= bytes.byteCount, sequence >= 1 else {
      return nil
    }
  }

  init(
    size: Int, count: Int, session: UInt64, sequence: UInt64, floor: UInt64, origin: UInt32
  ) {
    self.size = UInt32(size)
    self.count = UInt32(count)
    self.session = session
    self.sequence = sequence
    self.floor = floor
    self.origin = origin
  }
}

/// Collects items after room for a frame header (and, for writes, a request header), copying each
/// once.
struct RequestBuilder: ~Copyable {
  /// Calls `append` once and returns its result. It keeps pointers out of the code in between.
  typealias ItemEncoder = (inout RequestBuilder) throws(TransportError) -> Int

  /// The number of items.
  private(set) var count = 0
  /// The size so far, headers included.
  private(set) var byteCount: Int
  /// Bytes copied so far: each item once, and all of them again when the room grows.
  private(set) var copiedBytes = 0
  private var room: ByteSlice
  private let arena: FrameArena

  /// - Parameters:
  ///   - prefix: Bytes left free before the first item, for headers.
  ///   - capacity: The expected size. Exceeding it only costs a copy.
  init(prefix: Int, capacity: Int, arena: FrameArena) throws(TransportError) {
    // This comes first: after a throw, Swift 6.2 releases an initialised `self.arena` twice.
    room = try arena.allocate(max(prefix, capacity))
    byteCount = prefix
    self.arena = arena
  }

  /// Appends an item of `size` bytes that `encode` fills in; returns the size so far.
  mutating func append(
    _ size: Int, _ encode: (UnsafeMutableRawPointer) -> Void
  ) throws(TransportError) -> Int {
    precondition(size >= 0)
    let end = byteCount + 4 + size
    if end > room.byteCount { try grow(to: end) }
    let target = unsafe room.exclusiveStart + byteCount
    unsafe target.storeBytes(of: UInt32(size).littleEndian, as: UInt32.self)
    unsafe encode(target + 4)
    byteCount = end
    count += 1
    copiedBytes += size
    return end
  }

  private mutating func grow(to capacity: Int) throws(TransportError) {
    let old = room
    room = try arena.allocate(max(2 * old.byteCount, capacity))
    if count == 0 { return }
    room.write(old.span.extracting(0..<byteCount), at: 0)
    copiedBytes += byteCount
  }

  /// The frame, whose headers are yet to be written.
  var frame: ByteSlice { room.slice(0..<byteCount) }
}
