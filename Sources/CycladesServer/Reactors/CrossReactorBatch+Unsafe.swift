import CycladesReplication
import CycladesStore
import CycladesTransport

/// Everything that one reactor sends another at the end of an iteration, as a single message.
struct CrossReactorBatch: Sendable {
  /// These run first, in order.
  var calls: [@Sendable (StoreNode) -> Void] = []
  var commands = CommandBatch()
  var completions = CompletionBatch()

  var isEmpty: Bool { calls.isEmpty && commands.isEmpty && completions.isEmpty }
}

/// Commands for shards of another reactor, packed as they go into the log.
struct CommandBatch: Sendable {
  private struct Item {
    var group: UInt32
    var isWrite: Bool
    var context: RequestContext
    var byteCount: Int
  }

  private var items: [Item] = []
  /// The concatenated commands, followed by spare capacity.
  private var bytes: [UInt8] = []
  private var byteCount = 0

  var isEmpty: Bool { items.isEmpty }

  /// Adds a command of `byteCount` bytes that `encode` writes in place.
  mutating func append(
    _ group: UInt32, _ context: RequestContext, isWrite: Bool, byteCount size: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void
  ) {
    if bytes.count - byteCount < size {
      bytes += [UInt8](repeating: 0, count: max(4096, bytes.count, size))
    }
    unsafe bytes.withUnsafeMutableBytes { unsafe encode($0.baseAddress! + byteCount) }
    items.append(Item(group: group, isWrite: isWrite, context: context, byteCount: size))
    byteCount += size
  }

  /// Adds a command that is packed already.
  mutating func append(
    _ group: UInt32, _ context: RequestContext, isWrite: Bool, _ command: RawSpan
  ) {
    unsafe command.withUnsafeBytes { source in
      unsafe append(group, context, isWrite: isWrite, byteCount: source.count) { target in
        if let start = source.baseAddress {
          unsafe target.copyMemory(from: start, byteCount: source.count)
        }
      }
    }
  }

  /// Submits the commands in order, on behalf of the connections of `reactor`.
  func submit(to host: any ShardHost, from reactor: Int) {
    let bytes = bytes.rawSpan
    var start = 0
    for item in items {
      let command = bytes.extracting(start..<start + item.byteCount)
      let context = item.context.qualified(by: reactor)
      if item.isWrite {
        host.write(item.group, context, command)
      } else {
        host.read(item.group, context, command)
      }
      start += item.byteCount
    }
  }
}

/// The outcomes of commands that came from another reactor.
struct CompletionBatch: Sendable {
  /// The commands that are done. Each reply is `{ u32 size, bytes }`.
  private(set) var contexts: [RequestContext] = []
  private(set) var replies: [UInt8] = []
  /// The commands with any other outcome.
  private(set) var failures: [(context: RequestContext, outcome: Outcome)] = []
  /// Late replies to commands whose outcome was unknown; these are completed last.
  private(set) var late: [(context: RequestContext, reply: [UInt8])] = []

  var isEmpty: Bool { contexts.isEmpty && failures.isEmpty && late.isEmpty }

  mutating func append(_ contexts: ArraySlice<RequestContext>, _ replies: RawSpan) {
    for context in contexts { self.contexts.append(context.local) }
    unsafe replies.withUnsafeBytes { unsafe self.replies.append(contentsOf: $0) }
  }

  mutating func append(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    guard outcome == .done else { return failures.append((context.local, outcome)) }
    var sized = Reply()
    sized.append(littleEndian: UInt32(reply.byteCount))
    sized.append(reply)
    contexts.append(context.local)
    replies += sized.bytes
  }

  mutating func completeLate(_ context: RequestContext, _ reply: RawSpan) {
    late.append((context.local, [UInt8](copying: reply)))
  }
}
