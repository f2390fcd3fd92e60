import CycladesReplication
import CycladesStore
import DequeModule

/// One connection's commands that wait for the transaction coordinator; see ``CommandSequencer``.
///
/// The usual commands are packed into one reused buffer. The others are items, which come before those.
final class CommandQueue {
  struct Item {
    var packed: [UInt8]
    let context: RequestContext
    var deferredBy: UInt32?
    /// The one shard of a command that is too large for a log entry.
    var uploadTarget: UInt32?
    /// The source of a script that is called by digest.
    var source: ScriptDigest?
    /// Only the node knows whether a script needs more than its keys, and has admitted it to a run if not.
    var wasInRun = false
  }

  typealias ScriptDigest = (digest: UInt64, bytes: [UInt8])

  /// Commands that can run as one pipeline.
  struct Run {
    var pipeline = Pipeline()
    var contexts: [RequestContext] = []
    /// Where their keys are.
    var destination: Destination?

    /// Accounts for the item that was just packed.
    @inline(__always)
    mutating func add(_ context: RequestContext, _ traits: Pipeline.Traits, to next: Destination) {
      contexts.append(context)
      pipeline.note(traits)
      destination = destination ?? next == next ? next : .severalShards
    }

    mutating func append(
      _ packed: [UInt8], _ source: ScriptDigest?, _ context: RequestContext,
      _ traits: Pipeline.Traits, to next: Destination
    ) {
      pipeline.items.append(sized: packed.rawSpan)
      if let source { pipeline.sources[source.digest] = source.bytes }
      add(context, traits, to: next)
    }

    /// Whether it is one script or block across shards. Alone, that can join a group or read without locks.
    var isLoneTransaction: Bool {
      pipeline.count == 1 && pipeline.traits.isCompound && destination == .severalShards
    }

    var items: [Item] {
      var items: [Item] = []
      pipeline.forEachItem {
        items.append(Item(packed: $0, context: contexts[items.count], source: $1, wasInRun: true))
      }
      return items
    }

    /// Keeps the buffers unless they are large, since thousands of connections may be idle.
    mutating func removeAll() {
      guard pipeline.items.byteCount <= 16 << 10 else { return self = Run() }
      pipeline.removeAll()
      contexts.removeAll(keepingCapacity: true)
      destination = nil
    }
  }

  var items: Deque<Item> = []
  /// Full runs, and the one that is being filled.
  private var sealed: Deque<Run> = []
  var open = Run()
  /// The pipeline that the coordinator has.
  var running = Run()
  var done: Pipeline.Completion?
  var isRunning = false
  var isAwake = false
  var countMax = CommandQueue.countMax
  /// The commands up to this one have waited for a whole timeout already.
  var overdue: RequestContext?

  static let countMax = 4096
  static let bytesMax = 256 << 10

  var isEmpty: Bool { open.contexts.isEmpty && items.isEmpty && sealed.isEmpty }
  var last: RequestContext? {
    open.contexts.last ?? sealed.last?.contexts.last ?? items.last?.context
  }

  func mayWait(_ context: RequestContext) -> Bool { overdue.map { $0.b < context.b } ?? true }

  func isFull(_ run: borrowing Run) -> Bool {
    run.pipeline.count >= countMax || run.pipeline.items.byteCount >= Self.bytesMax
  }

  func sealIfFull() {
    if isFull(open) { sealed.append(exchange(&open, with: Run())) }
  }

  /// Makes the first run the running one.
  func takeRun() {
    if let run = sealed.popFirst() { running = run } else { swap(&running, &open) }
  }

  /// Puts the commands of the running one back, as items.
  func returnRun() {
    unpack()
    items.prepend(contentsOf: running.items)
    running.removeAll()
  }

  /// Turns all waiting runs into items.
  func unpack() {
    while let run = sealed.popFirst() { items += run.items }
    if open.contexts.isEmpty { return }
    items += open.items
    open.removeAll()
  }
}
