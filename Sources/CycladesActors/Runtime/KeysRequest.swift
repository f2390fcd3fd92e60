import CycladesReplication
import CycladesState
import CycladesTransport
import DequeModule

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
      guard state.cold != nil else {
        return answer(try? SmallBytes(encoding: state.states.keys(ofType: type, from: cursor)))
      }
      let after = cursor.flatMap { $0.after ?? runtime.listings[$0.table] }
      runtime.reactor.offload("keys") { [type] in
        Result { try state.sortedKeys(ofType: type, after: after) }
      } done: { result in
        guard runtime.workers != nil else { return }
        switch result {
        case .success(var page):
          if let last = page.next?.after {
            page.next?.table = runtime.listings.add(last, as: runtime.reactor.random())
          }
          answer(try? SmallBytes(encoding: page))
        case .failure(let error as RunError) where error.isPermanent:
          answer(error.result(.notDone).encoded)
        case .failure: answer(nil)
        }
      }
    }
  }
}

/// Where the latest sorted pages have ended, for clients of Cyclades 0.4.0. One that is forgotten
/// starts over, as after a failover.
struct KeyListings {
  private var keys: [UInt64: String] = [:]
  private var order = Deque<UInt64>()

  private static let countMax = 1024

  subscript(id: UInt64) -> String? { keys[id] }

  mutating func add(_ key: String, as random: UInt64) -> UInt64 {
    let id = random | 1 << 63
    keys[id] = key
    order.append(id)
    if order.count > Self.countMax { keys[order.removeFirst()] = nil }
    return id
  }
}
