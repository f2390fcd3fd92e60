import CycladesReplication
import CycladesState
import CycladesTransport

/// Asks for a `KeyPage`, as a call to `ActorAddress.shard`.
struct KeysRequest: Codable {
  var type: String
  var cursor: KeyCursor?
  /// Further shards. Those that have the same leader may fill the page. It needs cluster version 9.
  var shards: ShardSet?

  static let method = "keys"

  func invocation() throws -> Invocation {
    Invocation(method: Self.method, arguments: Arguments([try SmallBytes(encoding: self)]))
  }

  func serve(in shard: UInt32, _ runtime: ActorRuntime, _ answer: @escaping (SmallBytes?) -> Void) {
    runtime.confirmReads(of: shard, and: shards) { replicas in
      let states = replicas.map { (shard: $0.shard, state: $0.machine.state) }
      guard let first = states.first?.state else { return answer(nil) }
      guard states.contains(where: { $0.state.format == .runs }) else {
        return answer(try? SmallBytes(encoding: page(of: states)))
      }
      // Such a client has dropped the key from the cursor, and would get the first page for ever.
      if first.format == .runs, cursor?.table == 0, cursor?.after == nil {
        let reason = "a client of Cyclades 0.4.0 cannot list this many keys; upgrade the client"
        return answer(CallResult.failure(.unknownMethod, reason).encoded)
      }
      runtime.reactor.offload("keys") {
        Result { try page(of: states) }
      } done: { result in
        guard runtime.workers != nil else { return }
        switch result {
        case .success(let page): answer(try? SmallBytes(encoding: page))
        case .failure(let error as RunError) where error.isPermanent:
          answer(error.result(.notDone).encoded)
        case .failure: answer(nil)
        }
      }
    }
  }

  /// It blocks if a shard has runs.
  private func page(of states: [(shard: UInt32, state: ActorShard)]) throws -> KeyPage {
    func page(of state: ActorShard, from cursor: KeyCursor?) throws -> KeyPage {
      state.format == .runs
        ? try state.sortedKeys(ofType: type, after: cursor?.after)
        : state.states.keys(ofType: type, from: cursor)
    }
    var first = try page(of: states[0].state, from: cursor)
    var (room, hasEnded) = (KeyPage.bytesTarget - first.byteCount, first.next == nil)
    for (shard, state) in states.dropFirst() where hasEnded && room > 0 {
      // A damaged shard fails only its own request.
      guard let other = try? page(of: state, from: nil) else { break }
      first.others = (first.others ?? []) + [.init(shard: shard, page: other)]
      room -= other.byteCount
      hasEnded = other.next == nil
    }
    return first
  }
}
