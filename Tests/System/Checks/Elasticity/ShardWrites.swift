import CycladesTools
import CycladesReplication
import CycladesStore
import Synchronization

/// Keeps a few writes in flight to every shard, follows MOVED, and records the gaps between
/// acknowledgements.
///
/// A shard has a lane to every node, so that replies of one never wait for those of another.
struct ShardWrites: LoadWorkload, Sendable {
  struct Operation {
    var write: LoadWrite
    var shard: Int
  }

  /// The state of one shard.
  struct Track: Sendable {
    fileprivate var keys: [Int] = []
    fileprivate var nextKey = 0
    /// The presumed leader.
    fileprivate var node = 0
    fileprivate var waitingCount = 0
    fileprivate var lastAcknowledgement: UInt64 = 0
    /// The times between acknowledged writes in the current phase.
    fileprivate(set) var gaps = LoadHistogram()
  }

  /// State shared with the thread that controls the run.
  final class Control: Sendable {
    /// When set, no new write is sent.
    let isStopping = Atomic<Bool>(false)
    /// Incremented to begin a new phase, which has its own histograms.
    let phase = Atomic<Int>(0)
    let acknowledged = Atomic<Int>(0)
  }

  private(set) var history: WriteHistory
  /// The gaps of the phases, by phase and shard.
  private(set) var phases: [[LoadHistogram]] = []
  /// Error replies by their first word, and connections that were lost.
  private(set) var errors: [String: Int] = [:]
  private var tracks: [Track]
  private let ports: [UInt16]
  private let depth: Int
  private let interval: Int
  private let control: Control

  /// - Parameters:
  ///   - ports: the cluster ports of all current and future nodes.
  ///   - interval: milliseconds between an acknowledgement and the write that replaces it.
  init(
    _ history: WriteHistory, shards: Int, ports: [UInt16], depth: Int, interval: Int,
    control: Control
  ) {
    self.history = history
    self.ports = ports
    self.depth = depth
    self.interval = interval
    self.control = control
    tracks = .init(repeating: Track(), count: shards)
    for key in 0..<history.keyCount {
      var name: [UInt8] = []
      LoadWrite.appendKey(key, to: &name)
      let slot = Int(KeySlot(name.rawSpan).rawValue)
      tracks[slot * shards / KeySlot.count].keys.append(key)
    }
  }

  var shape: LoadShape { LoadShape(ports: ports, lanes: tracks.count * ports.count, depth: depth) }

  mutating func next(lane: Int, into output: inout [UInt8]) -> Operation? {
    let shard = lane / ports.count
    guard !control.isStopping.load(ordering: .relaxed),
      tracks[shard].node == lane % ports.count, tracks[shard].waitingCount < depth
    else { return nil }
    tracks[shard].waitingCount += 1
    let key = tracks[shard].keys[tracks[shard].nextKey]
    tracks[shard].nextKey = (tracks[shard].nextKey + 1) % tracks[shard].keys.count
    let write = LoadWrite(key: key, sequence: history.issue(key))
    write.appendSet(to: &output)
    return Operation(write: write, shard: shard)
  }

  mutating func complete(
    _ operation: Operation, lane: Int, _ reply: borrowing LoadReply, sent: UInt64, now: UInt64
  ) -> LoadPace {
    let shard = operation.shard
    tracks[shard].waitingCount -= 1
    if reply.kind == .simple && reply.payloadStarts(with: "OK") {
      history.acknowledge(operation.write)
      noteGap(shard, now)
      control.acknowledged.add(1, ordering: .relaxed)
      return interval == 0 ? .proceed : .pause(milliseconds: interval)
    }
    let text = reply.text
    let words = text.split(separator: " ")
    errors[String(words.first ?? ""), default: 0] += 1
    guard words.count == 3, words[0] == "MOVED",
      let port = words[2].split(separator: ":").last.flatMap({ UInt16($0) }),
      let node = ports.firstIndex(of: port)
    else {
      history.markUncertain(operation.write)
      return .backOff
    }
    // A late MOVED from a previous node must not change the current target.
    if tracks[shard].node == lane % ports.count { tracks[shard].node = node }
    return .proceed
  }

  mutating func lost(_ operation: Operation, lane: Int) {
    tracks[operation.shard].waitingCount -= 1
    history.markUncertain(operation.write)
    errors["connection lost", default: 0] += 1
  }

  /// Closes the last phase; call it before reading `phases`.
  mutating func finish() { phases.append(tracks.map(\.gaps)) }

  private mutating func noteGap(_ shard: Int, _ now: UInt64) {
    while phases.count < control.phase.load(ordering: .relaxed) {
      phases.append(tracks.map(\.gaps))
      for index in tracks.indices { tracks[index].gaps = LoadHistogram() }
    }
    let last = tracks[shard].lastAcknowledgement
    if last > 0 { tracks[shard].gaps.record(now - last) }
    tracks[shard].lastAcknowledgement = now
  }
}
