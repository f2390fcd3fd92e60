import CycladesReplicated
import CycladesState
import DequeModule

/// A request about a shard's set-aside messages. It travels as a call to `ActorAddress.shard`, and
/// so is routed, repeated and deduplicated as any call is.
enum SetAsideRequest: Codable {
  /// Gives the next `SetAsideList.Entry` values; none only at the end.
  case list(after: UInt64, countMax: Int)
  /// Retries or discards a message, and gives whether it was there.
  case resolve(UInt64, retries: Bool)

  private static let pageBytes = 1 << 20

  func invocation() throws -> Invocation {
    Invocation(method: "set aside", arguments: Arguments([try SmallBytes(encoding: self)]))
  }

  static func serve(
    _ encoded: SmallBytes, _ id: CallID, in shard: UInt32, _ runtime: ActorRuntime,
    _ answer: @escaping (SmallBytes?) -> Void
  ) {
    guard let request: Self = try? encoded.decoded() else {
      return answer(CallResult.failure(.unknownMethod, "upgrade node \(runtime.node)").encoded)
    }
    runtime.confirmRead(of: shard) { machine in
      guard let machine else { return answer(nil) }
      switch request {
      case .list(let after, let countMax):
        let all = machine.state.held?.setAside.entries ?? []
        var room = pageBytes
        let page = all[all.index(notBelow: after &+ 1, by: \.number)...].prefix(max(0, countMax))
          .prefix { message in
            defer { room -= message.envelope.byteCount + message.reason.utf8.count }
            return room > 0
          }
        answer(try? SmallBytes(encoding: Array(page)))
      case .resolve(let number, let retries):
        runtime.propose(
          .resolve(number, retries: retries), key: id.idempotencyKey, to: shard, answer)
      }
    }
  }
}
