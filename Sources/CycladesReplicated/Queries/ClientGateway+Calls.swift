import CycladesOperations
import CycladesReplication
import CycladesState

extension ClientGateway {
  /// Passes the requests of clients to a node's reactors, each of which has every *n*th group.
  static func handler<State>(
    _ sinks: [any CallSink], _ coder: CommandCoder<State>, _ services: NodeServices
  ) -> Handler {
    { request in
      let (sink, group) = (sinks[Int(request.group) % sinks.count], request.group)
      do throws(ReplicationError) {
        if !request.isWrite {
          if let reply = try await services.reply(to: request.bytes) { return .success(reply) }
          return .success(try await sink.call(.leaderRead, request.bytes, group: group))
        }
        if CallKeys.isTooOld(madeAt: request.madeAt, now: request.receivedAt) {
          throw ReplicationError(
            .notDone, "the client's clock is far behind the node's (not done); correct the clocks")
        }
        try coder.check(ofClient: request.bytes.rawSpan)
        return .success(try await sink.call(.command, request.bytes, group: group))
      } catch {
        // Their node is starting or stopping, and this makes the client try the next one.
        if request.bytes.first == NodeService.actors.rawValue, State.self is any BuiltInState.Type {
          return .failure(ReplicationError(.unknown, "its actors are not running"))
        }
        return .failure(error)
      }
    }
  }
}
