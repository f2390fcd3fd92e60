import CycladesReplicated
import CycladesReplication
import CycladesState

/// Asks the leader of a claim's owner whether that actor has the value, as a call to `ActorAddress.shard`.
/// It needs no turn of the owner, which may be waiting for the taker. It needs cluster version 9.
///
/// A run notes a claim in its `Turn` before it takes it. So if no run has such a note and no row has
/// committed, any later run must take the claim anew, which gives it another generation.
struct ClaimInquiry: Codable {
  enum Verdict: Int, Codable {
    case held, free
    /// A running method has claimed it, and may or may not commit it.
    case pending
    /// The index is incomplete, so only the owner's state can tell.
    case unknown
  }

  /// A path.
  let owner: ExactString
  let entry: [UInt8]

  static let method = "claim"

  func invocation() throws -> Invocation {
    Invocation(method: Self.method, arguments: Arguments([try SmallBytes(encoding: self)]))
  }

  /// Finds the owner's committed row.
  var rowRequest: IndexRequest {
    let row = RowKey.indexed + entry + [KeyRange.groupEnd] + ActorAddress(path: owner).key.utf8
    return IndexRequest(range: KeyRange(from: row, before: row + [0]), countMax: 1)
  }

  func serve(
    at leader: ShardLeader, _ runtime: ActorRuntime, _ answer: @escaping (SmallBytes?) -> Void
  ) {
    let (actor, shard) = (ActorAddress(path: owner), leader.shard)
    let isPending = leader.scheduler.runningMethod(of: actor)?.turn.hasClaim(entry) != nil
    // A run that has just ended is no longer running, and not yet in a batch.
    runtime.collectOutcomes()
    leader.gate.hold { isDone in
      guard isDone, let state = runtime.access.machine(of: shard)?.state else { return answer(nil) }
      let complete = state.indexes?.catalog.types[ExactString(actor.type)]?.complete ?? []
      let absent: Verdict =
        isPending ? .pending : complete.contains(IndexID(of: entry.rawSpan)) ? .free : .unknown
      rowRequest.search(state, in: shard, runtime, failed: answer) {
        answer(try? SmallBytes(encoding: $0.rows.isEmpty ? absent : .held))
      }
    }
  }
}
