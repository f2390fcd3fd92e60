internal import CycladesTransport

/// Holds a worker's map outputs and serves pulls for them.
///
/// A pull names a map, attempt and partition, the first block, and a credit in bytes. The reply is
/// sealed blocks up to that credit, then a `pulled` frame with the total number of blocks; or
/// `gone`. The server keeps no state about pulls, so a puller's death needs no cleanup.
final class ShuffleServer: Endpoint {
  private let reactor: Reactor
  private var job: UInt64 = 0
  private var token: UInt64 = 0
  private var outputs: [Int: MapOutput] = [:]
  private var greeted: Set<ConnectionID> = []
  /// Whether blocks are compressed for sending.
  private var packs = false
  /// Blocks that other workers pushed here.
  private(set) var pushed: PushedBlocks?
  /// Called when a spilled output cannot be read back and is dropped.
  var lost: (MapAttempt, MapReduceError) -> Void = { _, _ in }

  init(on reactor: Reactor) { self.reactor = reactor }

  /// Switches to a job, dropping the previous job's outputs.
  func serve(job: UInt64, token: UInt64, packs: Bool = false, pushedInto store: BlockStore? = nil) {
    if job != self.job {
      outputs = [:]
      pushed = store.map { PushedBlocks(in: $0) }
    }
    self.job = job
    self.packs = packs
    self.token = token
  }

  /// The outputs that are here, in order.
  var kept: [MapAttempt] { outputs.values.map(\.name).sorted { $0.map < $1.map } }

  /// Keeps a sealed output until it is forgotten or replaced by another attempt's.
  func keep(_ output: MapOutput) { outputs[output.name.map] = output }

  func forget(map: Int, attempt: Int) {
    if outputs[map]?.name.attempt == attempt { outputs[map] = nil }
  }

  /// The blocks of a partition, when the output is here.
  func blocks(map: Int, attempt: Int, partition: Int) -> [StoredBlock]? {
    guard let output = outputs[map], output.name.attempt == attempt,
      output.blocks.indices.contains(partition)
    else { return nil }
    return output.blocks[partition]
  }

  /// The bytes of a block; nil when its output is lost.
  func frame(_ block: StoredBlock, map: Int) -> Bytes? {
    do { return try block.frame(in: reactor.pool) } catch {
      guard let output = outputs.removeValue(forKey: map) else { return nil }
      lost(output.name, MapReduceError(wrapping: error))
      return nil
    }
  }

  /// Converts a block to its wire form.
  func outgoing(_ frame: Bytes) -> Bytes {
    guard packs, let packed = try? PackedBlock.pack(frame, job: job, in: reactor.pool) else {
      return frame
    }
    return packed
  }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    if greeted.contains(connection), let block = try? Block(received: bytes, in: reactor.pool) {
      if block.name.job == job { pushed?.take(block) }
      return
    }
    guard let frame = try? Frame(verifying: bytes), frame.job == job else {
      return reactor.close(connection, flush: false, reason: .protocolViolation)
    }
    switch frame.kind {
    case .greet where frame.extra == token: greeted.insert(connection)
    case .pull where greeted.contains(connection): answer(frame, connection)
    case .pushed where greeted.contains(connection):
      let piece = ShufflePush.Piece(
        map: frame.map, attempt: frame.attempt, partition: frame.partition)
      var answer = frame
      answer.extra = pushed?.end(piece, count: frame.sequence) == true ? 1 : 0
      reactor.send(connection, answer)
    default: reactor.close(connection, flush: false, reason: .protocolViolation)
    }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) { greeted.remove(connection) }

  private func answer(_ pull: Frame, _ connection: ConnectionID) {
    var end = pull
    let blocks = blocks(map: pull.map, attempt: pull.attempt, partition: pull.partition)
    guard let blocks, pull.sequence <= blocks.count else {
      end.kind = .gone
      return reactor.send(connection, end)
    }
    var room = Int(clamping: pull.extra)
    var next = pull.sequence
    // Always send one block, even if it exceeds the credit.
    while next < blocks.count, next == pull.sequence || blocks[next].byteCount <= room {
      guard let frame = frame(blocks[next], map: pull.map) else {
        end.kind = .gone
        return reactor.send(connection, end)
      }
      reactor.send(connection, outgoing(frame))
      room -= blocks[next].byteCount
      next += 1
    }
    end.kind = .pulled
    end.sequence = next
    end.extra = UInt64(blocks.count)
    reactor.send(connection, end)
  }
}
