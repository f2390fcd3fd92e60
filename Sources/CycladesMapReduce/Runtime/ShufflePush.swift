internal import DequeModule

/// Pushes sealed map output to the workers that will probably reduce it, overlapping the shuffle
/// with the map phase.
///
/// This is only an optimisation: a reduce pulls whatever did not arrive. The blocks of a partition
/// are sent together, followed by their count, which the receiver acknowledges. Sending pauses at
/// `window` unacknowledged bytes per receiver, and stops for a receiver that is out of memory.
final class ShufflePush {
  private let server: ShuffleServer
  private let client: ShuffleClient
  private var flows: [WorkerID: Flow] = [:]

  private struct Flow {
    let peer: PeerSource
    var waiting: Deque<Piece> = []
    /// The sizes of the unacknowledged pieces.
    var sent: [Piece: Int] = [:]
    var isFull = false
  }

  /// The output of a map for one partition.
  struct Piece: Hashable {
    var map: Int
    var attempt: Int
    var partition: Int
  }

  static let window = 8 << 20

  init(from server: ShuffleServer, over client: ShuffleClient) {
    self.server = server
    self.client = client
    client.answered = { [weak self] in self?.answered($0, $1) }
    client.lost = { [weak self] in self?.flows[$0] = nil }
  }

  /// Forgets the job.
  func end() { flows = [:] }

  /// Pushes an output of the server. Partition *p* goes to `reducers[p % reducers.count]`.
  func push(_ output: MapAttempt, partitions: Int, to reducers: [PeerSource], from own: WorkerID) {
    guard !reducers.isEmpty else { return }
    for partition in 0..<partitions {
      let peer = reducers[partition % reducers.count]
      guard peer.worker != own else { continue }
      flows[peer.worker, default: Flow(peer: peer)].waiting.append(
        Piece(map: output.map, attempt: output.attempt, partition: partition))
    }
    for worker in Set(reducers.map(\.worker)) { send(to: worker) }
  }

  private func send(to worker: WorkerID) {
    guard var flow = flows[worker], !flow.isFull else { return }
    while let piece = flow.waiting.first, flow.sent.values.reduce(0, +) < ShufflePush.window {
      flow.waiting.removeFirst()
      let blocks = server.blocks(
        map: piece.map, attempt: piece.attempt, partition: piece.partition)
      // Skip dropped outputs, and spilled ones, which are better read from disk only once.
      guard let blocks, !blocks.contains(where: \.isSpilled) else { continue }
      flow.sent[piece] = blocks.reduce(0) { $0 + $1.byteCount }
      client.push(blocks.compactMap { server.frame($0, map: piece.map) }, piece, to: flow.peer)
    }
    flows[worker] = flow
  }

  private func answered(_ worker: WorkerID, _ answer: Frame) {
    let piece = Piece(map: answer.map, attempt: answer.attempt, partition: answer.partition)
    guard flows[worker]?.sent.removeValue(forKey: piece) != nil else { return }
    if answer.extra == 0 {
      flows[worker]?.isFull = true
      flows[worker]?.waiting = []
    }
    send(to: worker)
  }
}

/// Blocks that other workers pushed here, for partitions that this worker will probably reduce.
///
/// It keeps one attempt per map, with the blocks in order and without duplicates.
final class PushedBlocks {
  private let store: BlockStore
  private var pieces: [Place: Held] = [:]

  private struct Place: Hashable {
    var map: Int
    var partition: Int
  }

  private struct Held {
    let attempt: Int
    var blocks: [StoredBlock] = []
    var isComplete = false
  }

  init(in store: BlockStore) { self.store = store }

  deinit { for place in Array(pieces.keys) { drop(place) } }

  func take(_ block: Block) {
    let place = Place(map: block.name.map, partition: block.partition)
    if pieces[place]?.attempt != block.name.attempt { drop(place) }
    var held = pieces[place] ?? Held(attempt: block.name.attempt)
    guard !held.isComplete, block.sequence == held.blocks.count,
      let kept = store.keepIfRoom(block.frame)
    else { return }
    held.blocks.append(kept)
    pieces[place] = held
  }

  /// Handles the end of a piece, and returns whether all its blocks arrived.
  func end(_ piece: ShufflePush.Piece, count: Int) -> Bool {
    let place = Place(map: piece.map, partition: piece.partition)
    if count == 0 { pieces[place] = Held(attempt: piece.attempt) }
    guard let held = pieces[place], held.attempt == piece.attempt, held.blocks.count == count else {
      drop(place)
      return false
    }
    pieces[place]?.isComplete = true
    return true
  }

  /// The blocks of an attempt at a map for a partition, if they are all here.
  func blocks(map: Int, attempt: Int, partition: Int) -> [StoredBlock]? {
    guard let held = pieces[Place(map: map, partition: partition)], held.attempt == attempt,
      held.isComplete
    else { return nil }
    return held.blocks
  }

  /// Forgets a partition that was reduced.
  func forget(partition: Int) {
    for place in Array(pieces.keys) where place.partition == partition { drop(place) }
  }

  private func drop(_ place: Place) {
    for block in pieces.removeValue(forKey: place)?.blocks ?? [] { store.release(block) }
  }
}
