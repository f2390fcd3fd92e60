import CycladesState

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
      let page = machine?.state.states.keys(ofType: type, from: cursor)
      answer(page.flatMap { try? SmallBytes(encoding: $0) })
    }
  }
}
