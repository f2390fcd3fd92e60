internal import DequeModule
internal import CycladesTransport

/// Pulls one partition's blocks from all map outputs, and delivers them in order of map and
/// sequence number whatever order they arrive in.
///
/// Credit-based flow control bounds memory: outstanding pulls and buffered blocks total at most
/// `window` bytes. The map that is needed next may always be pulled, so early blocks cannot starve
/// it. Maps are pulled in order, many at a time.
///
/// If a source is lost, the fetch continues at the same block from another attempt. All attempts of
/// a map have identical blocks, which the coordinator verifies by digest before it names a new
/// source. A source that repeatedly fails without answering is reported as unreachable.
///
/// Pulling starts when all maps are done. Blocks that `ShufflePush` has already delivered are not
/// pulled again.
final class ShuffleFetch {
  let partition: Int
  private let window: Int
  private let credit: Int
  private var flows: [Flow]
  /// The map whose blocks are being delivered.
  private var head = 0
  /// Every map before it is being pulled or is complete.
  private var frontier = 0
  /// The credit granted to peers, and the bytes of buffered blocks.
  private var promised = 0
  private var held = 0
  /// The number of consecutive connections to each worker that closed without an answer.
  private var losses: [WorkerID: Int] = [:]
  private static let lossLimit = 3
  /// When a block was last received or delivered, in nanoseconds.
  private(set) var lastProgress: UInt64

  private struct Flow {
    var source: PeerSource?
    /// The previous source, if its connection was lost.
    var lostSource: PeerSource?
    var received = 0
    var waiting: Deque<Block> = []
    var isPulling = false
    var isComplete = false
  }

  /// A pull to be sent.
  struct Pull: Equatable {
    var map: Int
    var source: PeerSource
    var sequence: Int
    var credit: Int
  }

  init(
    partition: Int, sources: [PeerSource], now: UInt64, window: Int = 16 << 20,
    credit: Int = 2 << 20
  ) {
    self.partition = partition
    self.window = window
    self.credit = credit
    flows = sources.map { Flow(source: $0) }
    lastProgress = now
  }

  /// The map whose blocks are needed next, or nil when all were delivered.
  var waitingFor: Int? { head < flows.count ? head : nil }

  /// Whether the map that is needed next has a source.
  var hasSource: Bool { head < flows.count && flows[head].source != nil }

  /// The worker that has yet to answer the pull of the map that is needed next.
  var awaitedWorker: WorkerID? {
    head < flows.count && flows[head].isPulling ? flows[head].source?.worker : nil
  }

  /// Whether `takePulls` has a pull for the map that is needed next.
  var isToBePulled: Bool { hasSource && !flows[head].isPulling && !flows[head].isComplete }

  /// The source of the map that is needed next, when its worker cannot be reached.
  var unreachable: PeerSource? {
    guard head < flows.count, let source = flows[head].lostSource,
      losses[source.worker, default: 0] >= ShuffleFetch.lossLimit
    else { return nil }
    return source
  }

  /// The next block in order, if it is here.
  func next(now: UInt64) -> Block? {
    while head < flows.count {
      if let block = flows[head].waiting.popFirst() {
        held -= block.frame.byteCount
        lastProgress = now
        return block
      }
      guard flows[head].isComplete else { return nil }
      head += 1
      lastProgress = now
    }
    return nil
  }

  /// Returns the pulls that fit the window. The caller sends them.
  func takePulls() -> [Pull] {
    var pulls: [Pull] = []
    frontier = max(frontier, head)
    while frontier < flows.count {
      let flow = flows[frontier]
      if !flow.isPulling && !flow.isComplete {
        guard let source = flow.source else { break }
        guard frontier == head || promised + held + credit <= window else { break }
        flows[frontier].isPulling = true
        promised += credit
        pulls.append(
          Pull(map: frontier, source: source, sequence: flow.received, credit: credit))
      }
      frontier += 1
    }
    return pulls
  }

  /// Buffers a block. A block that is out of sequence is a duplicate and is dropped.
  func take(_ block: Block, now: UInt64) {
    let map = block.name.map
    guard block.partition == partition, flows.indices.contains(map),
      block.sequence == flows[map].received
    else { return }
    hear(map)
    flows[map].received += 1
    flows[map].waiting.append(block)
    held += block.frame.byteCount
    lastProgress = now
  }

  /// The answer to a pull has ended; there are `total` blocks.
  func pulled(map: Int, attempt: Int, total: Int) {
    guard flows.indices.contains(map), flows[map].source?.attempt == attempt else { return }
    hear(map)
    endPull(map)
    flows[map].isComplete = flows[map].received == total
  }

  /// Handles a source that no longer has the map's output.
  func gone(map: Int, attempt: Int) {
    guard flows.indices.contains(map), flows[map].source?.attempt == attempt else { return }
    hear(map)
    endPull(map)
    flows[map].source = nil
  }

  /// Handles a lost connection: the maps expected from that worker have no source.
  func lost(_ worker: WorkerID) {
    losses[worker, default: 0] += 1
    for map in head..<max(head, flows.count)
    where flows[map].source?.worker == worker && !flows[map].isComplete {
      endPull(map)
      flows[map].lostSource = flows[map].source
      flows[map].source = nil
    }
  }

  /// The source of a map has answered.
  private func hear(_ map: Int) {
    guard !losses.isEmpty, let worker = flows[map].source?.worker else { return }
    losses[worker] = nil
  }

  /// Sets a map's source. A pull in progress from the same source is not repeated, because it may
  /// only be slow to deliver a large block.
  func move(map: Int, to source: PeerSource) {
    guard flows.indices.contains(map), !flows[map].isComplete,
      !flows[map].isPulling || flows[map].source != source
    else { return }
    endPull(map)
    flows[map].source = source
    flows[map].lostSource = nil
  }

  private func endPull(_ map: Int) {
    if flows[map].isPulling { promised -= credit }
    flows[map].isPulling = false
    frontier = min(frontier, map)
  }
}
