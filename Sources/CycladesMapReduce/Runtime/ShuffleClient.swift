internal import CycladesTransport

/// A worker's outgoing shuffle connections, one per peer, opened on demand.
final class ShuffleClient: Endpoint {
  private let reactor: Reactor
  private var job: UInt64 = 0
  private var token: UInt64 = 0
  private var connections: [WorkerID: ConnectionID] = [:]
  private var peers: [ConnectionID: WorkerID] = [:]
  /// Messages queued for connections that are not open yet.
  private var early: [ConnectionID: [Message]] = [:]
  /// The connection on which a reply is due, with the part of a frame that has arrived.
  private var silence: (connection: ConnectionID, bufferedBytes: Int, checks: Int)?

  /// Checks are counted instead of time, because this worker may have been too busy to read.
  static let silentChecksMax = 5

  private enum Message {
    case frame(Frame)
    case block(Bytes)
  }
  /// The fetch that receives the replies.
  var fetch: ShuffleFetch?
  /// Called when there may be something to do.
  var wake: () -> Void = {}
  /// Called when a peer acknowledges a push, and when a peer disconnects.
  var answered: (WorkerID, Frame) -> Void = { _, _ in }
  var lost: (WorkerID) -> Void = { _ in }
  /// Converts a block to its wire form.
  var outgoing: (Bytes) -> Bytes = { $0 }

  init(on reactor: Reactor) { self.reactor = reactor }

  /// Switches to a job, closing the previous job's connections.
  func serve(job: UInt64, token: UInt64) {
    if job == self.job && token == self.token { return }
    self.job = job
    self.token = token
    for connection in peers.keys { reactor.close(connection, flush: false) }
    // Forget them now, so that the next job's pulls do not use connections that are closing.
    (connections, peers, early) = ([:], [:], [:])
  }

  func send(_ pull: ShuffleFetch.Pull, partition: Int) {
    var frame = Frame(.pull, job: job)
    frame.map = pull.map
    frame.attempt = pull.source.attempt
    frame.partition = partition
    frame.sequence = pull.sequence
    frame.extra = UInt64(pull.credit)
    send(.frame(frame), on: connection(to: pull.source))
  }

  /// Pushes the blocks of a piece, followed by their count.
  func push(_ blocks: [Bytes], _ piece: ShufflePush.Piece, to peer: PeerSource) {
    let connection = connection(to: peer)
    for block in blocks { send(.block(outgoing(block)), on: connection) }
    var end = Frame(.pushed, job: job)
    end.map = piece.map
    end.attempt = piece.attempt
    end.partition = piece.partition
    end.sequence = blocks.count
    send(.frame(end), on: connection)
  }

  /// Call it every `interval` while a reply of a worker is due. It closes a connection that has fallen
  /// silent, as when a firewall forgets it, so that the pull is repeated on a new one.
  func checkSilence(of worker: WorkerID, interval: Duration) {
    guard let connection = connections[worker], early[connection] == nil else { return }
    let buffered = reactor.bufferedBytes(connection)
    guard let known = silence, known.connection == connection, known.bufferedBytes == buffered,
      !reactor.isTransferring(connection, within: interval)
    else { return silence = (connection, buffered, 0) }
    silence?.checks += 1
    if known.checks + 1 == Self.silentChecksMax { reactor.close(connection, flush: false) }
  }

  private func send(_ message: Message, on connection: ConnectionID) {
    if early[connection]?.append(message) != nil { return }
    switch message {
    case .frame(let frame): reactor.send(connection, frame)
    case .block(let bytes): reactor.send(connection, bytes)
    }
  }

  private func connection(to source: PeerSource) -> ConnectionID {
    if let connection = connections[source.worker] { return connection }
    let connection = reactor.connect(
      to: source.address, mode: .frames(maximumSize: Frame.maximumSize),
      endpoint: self)
    connections[source.worker] = connection
    peers[connection] = source.worker
    var greeting = Frame(.greet, job: job)
    greeting.extra = token
    early[connection] = [.frame(greeting)]
    return connection
  }

  func opened(_ connection: ConnectionID) {
    for message in early.removeValue(forKey: connection) ?? [] { send(message, on: connection) }
  }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    defer { wake() }
    if silence?.connection == connection { silence = nil }
    do {
      if let block = try Block(received: bytes, in: reactor.pool) {
        guard block.name.job == job else { return }
        fetch?.take(block, now: reactor.now.nanoseconds)
        return
      }
      let frame = try Frame(verifying: bytes)
      guard frame.job == job else { return }
      if frame.kind == .pushed, let peer = peers[connection] { return answered(peer, frame) }
      guard frame.partition == fetch?.partition else { return }
      switch frame.kind {
      case .pulled:
        fetch?.pulled(map: frame.map, attempt: frame.attempt, total: Int(clamping: frame.extra))
      case .gone: fetch?.gone(map: frame.map, attempt: frame.attempt)
      default: reactor.close(connection, flush: false, reason: .protocolViolation)
      }
    } catch {
      // Drop the connection after a corrupt frame. The missing blocks are pulled again.
      reactor.close(connection, flush: false, reason: .protocolViolation)
    }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let peer = peers.removeValue(forKey: connection) else { return }
    connections[peer] = nil
    early[connection] = nil
    fetch?.lost(peer)
    lost(peer)
    wake()
  }
}
