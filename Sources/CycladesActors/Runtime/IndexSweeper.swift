import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// Searches both ends of a shard's indexes after rows were removed, so that `IndexGaps` knows of those
/// before a query meets them.
final class IndexSweeper {
  private let shard: UInt32
  private let runtime: ActorRuntime
  /// `nil` during a sweep.
  private var checksAt: Instant?
  /// At the last check; `nil` before the first sweep.
  private var removalCount: Int?
  private var isStopped = false

  private static let interval = Duration.milliseconds(500)
  /// Fewer are swept once no more follow.
  private static let busyCountMin = 1024

  init(_ shard: UInt32, _ runtime: ActorRuntime) {
    self.shard = shard
    self.runtime = runtime
    checksAt = runtime.reactor.now
  }

  func stop() { isStopped = true }

  func tick(_ machine: TypedMachine<ActorShard>) {
    guard let due = checksAt, runtime.reactor.now >= due,
      let catalog = machine.state.indexes?.catalog
    else { return }
    checksAt = runtime.reactor.now + Self.interval
    if machine.state.indexGaps == nil { machine.amend { $0.indexGaps = IndexGaps() } }
    let count = machine.state.indexGaps!.removalCount
    let earlier = exchange(&removalCount, with: count)
    guard earlier == nil || count >= (count == earlier ? RunRange.deadCountMin : Self.busyCountMin)
    else {
      return
    }
    machine.state.indexGaps?.removalCount = 0
    checksAt = nil
    let ids = catalog.types.sorted { $0.key < $1.key }.flatMap(\.value.complete)
    sweep(ids.flatMap { [$0.rows(isDescending: false), $0.rows(isDescending: true)] })
  }

  private func sweep(_ ranges: [KeyRange]) {
    guard !isStopped, let range = ranges.last, let state = runtime.access.machine(of: shard)?.state
    else {
      return checksAt = runtime.reactor.now + Self.interval
    }
    var ranges = Array(ranges.dropLast())
    IndexRequest(range: range, countMax: 1).search(state, in: shard, runtime) { [self] _ in
      runtime.reactor.schedule(after: .zero) { [self] in sweep(ranges) }
    } done: { [self] page in
      if page.rows.isEmpty, let rest = page.rest { ranges.append(rest) }
      // Calls go on between two searches.
      runtime.reactor.schedule(after: .zero) { [self] in sweep(ranges) }
    }
  }
}

extension IndexID {
  fileprivate func rows(isDescending: Bool) -> KeyRange {
    let prefix = RowKey.indexed + Reply.bytes { $0.append(littleEndian: rawValue) }
    var end = Array(prefix[...prefix.lastIndex { $0 < .max }!])
    end[end.count - 1] += 1
    return KeyRange(from: prefix, before: end, isDescending: isDescending)
  }
}
