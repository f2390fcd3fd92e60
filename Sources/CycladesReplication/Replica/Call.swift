import CycladesTransport

/// A task that waits for the reply to a command or query.
typealias Caller = Resumption<CallResult>

/// What a `Caller` is resumed with.
enum CallResult: Sendable {
  /// The reply is a range of a request's replies. The caller copies it, so that the thread which
  /// allocates the copy also frees it.
  case reply([UInt8], Range<Int>)
  /// A short reply, which spares two threads the contended reference count of those replies.
  case short(ShortReply)
  case failure(ReplicationError)
  /// There is no result yet.
  case slow(SlowCall)
}

/// A reply of at most 16 bytes, stored inline.
struct ShortReply: Sendable {
  private var storage = SIMD16<UInt8>()
  private let count: Int

  init?(_ reply: RawSpan) {
    count = reply.byteCount
    guard count <= storage.scalarCount else { return nil }
    for index in 0..<count { storage[index] = reply.littleEndianInteger(at: index) ?? 0 }
  }

  var bytes: [UInt8] { (0..<count).map { storage[$0] } }
}

/// A command or query on its way to the reactor.
struct Call: Sendable {
  var group: UInt32
  /// `nil` for a command.
  var source: ReadSource?
  var byteCount: Int
  var caller: Caller
}

/// Calls and their bytes. Small ones are copied into one buffer while the caller has them cached.
struct CallList {
  private(set) var calls: [Call] = []
  private var small = Reply()
  private var large: [[UInt8]] = []

  private static let copiedBytesMax = 1024

  mutating func append(_ call: Call, _ bytes: [UInt8]) {
    calls.append(call)
    if bytes.count > Self.copiedBytesMax {
      large.append(bytes)
    } else {
      small.append(contentsOf: bytes)
    }
  }

  /// Passes each call with its bytes to `body`, in order.
  func forEach(_ body: (Call, RawSpan) -> Void) {
    let copied = small.bytes
    var (offset, kept) = (0, large.makeIterator())
    for call in calls {
      if call.byteCount > Self.copiedBytesMax, let bytes = kept.next() {
        body(call, bytes.rawSpan)
      } else {
        body(call, copied.rawSpan.extracting(offset..<offset + call.byteCount))
        offset += call.byteCount
      }
    }
  }

  mutating func removeAll() {
    calls.removeAll(keepingCapacity: true)
    small.removeAll()
    large.removeAll()
  }
}

/// The rest of the wait of a call that takes long, which a cancellation can end.
struct SlowCall: Sendable {
  /// `nil` for a command.
  let source: ReadSource?
  private let channel = AsyncStream<Result<[UInt8], ReplicationError>>.makeStream()

  init(source: ReadSource?) { self.source = source }

  var isWrite: Bool { source == nil }

  func complete(_ result: Result<[UInt8], ReplicationError>) { channel.continuation.yield(result) }

  func wait() async throws(ReplicationError) -> [UInt8] {
    for await result in channel.stream { return try result.get() }
    throw .abandoned(isWrite: isWrite, because: "the task was cancelled")
  }
}
