public import CycladesState

/// A replicated state that answers typed queries.
///
/// Unlike a closure, a query can be sent to another node. ``Sharded/query(_:key:)`` therefore costs
/// one small message each way, also at a node that holds no replica of the shard.
///
/// ```swift
/// extension Bank: QueryableState {
///   func answer(_ account: String) -> Int? { accounts[account] }
/// }
/// ```
public protocol QueryableState: ReplicatedState {
  /// A question about the state.
  associatedtype Query: Codable & Sendable
  /// The answer to a query.
  associatedtype Answer: Codable & Sendable

  /// Answers a query. It runs on the leader's thread and delays its commands, so keep it short.
  func answer(_ query: Query) -> Answer
}

extension QueryableState {
  /// Has the leader of a group answer a query.
  nonisolated(nonsending) static func ask(_ query: Query, of group: UInt32, in sink: any CallSink)
    async throws(ReplicationError) -> Answer
  {
    do {
      let bytes = try [GroupQuery.typed.rawValue] + StateCodec.codable().encode(query)
      let reply = try await sink.call(.leaderRead, bytes, group: group)
      return try StateCodec.codable().decodeKnownFields(GroupQuery.answer(in: reply).get())
    } catch {
      throw error as? ReplicationError
        ?? ReplicationError(
          .notDone, "shard \(group) was not read (not done): the query or its answer: \(error)")
    }
  }

  func answer(encoded query: [UInt8]) throws -> [UInt8] {
    try StateCodec<Answer>.codable().encode(answer(StateCodec<Query>.codable().decode(query)))
  }
}
