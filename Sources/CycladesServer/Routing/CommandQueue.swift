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
    var source: [UInt8]?

    var isPipelinable: Bool {
      uploadTarget == nil && packed.count <= Pipeline.commandBytesMax
        && PackedCommand.command(of: packed)?.isPipelinable == true
    }
  }

  /// Commands that can run as one pipeline.
  struct Run {
    var pipeline = Pipeline()
    var contexts: [RequestContext] = []
    var sources: [[UInt8]] = []
    /// Where their keys are.
    var destination: Destination?

    /// Accounts for the command that was just packed.
    mutating func add(_ context: RequestContext, isRead: Bool, to next: Destination) {
      contexts.append(context)
      pipeline.count += 1
      if !isRead { pipeline.isRead = false }
      destination = destination ?? next == next ? next : .severalShards
    }

    var items: [Item] {
      var (items, sources) = ([Item](), sources[...])
      let bytes = pipeline.commands.bytes
      _ = SizedItems.forEach(bytes.rawSpan) {
        let packed = [UInt8](copying: $0)
        let source = PackedCommand.command(of: packed) == nil ? sources.popFirst() : nil
        items.append(Item(packed: packed, context: contexts[items.count], source: source))
      }
      return items
    }

    /// Keeps the buffers unless they are large, since thousands of connections may be idle.
    mutating func removeAll() {
      guard pipeline.commands.byteCount <= 16 << 10 else { return self = Run() }
      pipeline.commands.removeAll()
      contexts.removeAll(keepingCapacity: true)
      sources.removeAll(keepingCapacity: true)
      (pipeline.count, pipeline.isRead, destination) = (0, true, nil)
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

  func sealIfFull() {
    guard open.pipeline.count >= countMax || open.pipeline.commands.byteCount >= Self.bytesMax
    else { return }
    sealed.append(exchange(&open, with: Run()))
  }

  /// Makes the first run the running one.
  func takeRun() {
    if let run = sealed.popFirst() { running = run } else { swap(&running, &open) }
  }

  /// Turns all waiting runs into items.
  func unpack() {
    while let run = sealed.popFirst() { items += run.items }
    if open.contexts.isEmpty { return }
    items += open.items
    open.removeAll()
  }
}
