import CycladesReplication
import CycladesState
import CycladesTransport

/// Asks for a `KeyPage`, as a call to `ActorAddress.shard`.
struct KeysRequest: Codable {
  var type: String
  var cursor: KeyCursor?

  static let method = "keys"

  func invocation() throws -> Invocation {
    Invocation(method: Self.method, arguments: Arguments([try SmallBytes(encoding: self)]))
  }

  func serve(in shard: UInt32, _ runtime: ActorRuntime, _ answer: @escaping (SmallBytes?) -> Void) {
    runtime.confirmRead(of: shard) { machine in
      guard let state = machine?.state else { return answer(nil) }
      guard state.format == .runs else {
        return answer(try? SmallBytes(encoding: state.states.keys(ofType: type, from: cursor)))
      }
      let after = cursor?.after
      // Such a client has dropped the key from the cursor, and would get the first page for ever.
      if cursor?.table == 0, after == nil {
        let reason = "a client of Cyclades 0.4.0 cannot list this many keys; upgrade the client"
        return answer(CallResult.failure(.unknownMethod, reason).encoded)
      }
      runtime.reactor.offload("keys") { [type] in
        Result { try state.sortedKeys(ofType: type, after: after) }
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
}
