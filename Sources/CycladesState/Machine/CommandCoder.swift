package import CycladesStateMachine

/// Encodes commands and decodes their replies, for the side that proposes.
package final class CommandCoder<State: ReplicatedState>: Sendable {
  package init() {}
  package func encode(_ command: State.Command) throws(ReplicationError) -> [UInt8] { fatalError() }
  package func command(from bytes: [UInt8]) throws -> State.Command { fatalError() }
  package func output(from reply: [UInt8]) throws -> State.Output { fatalError() }
  package func result(from reply: [UInt8]) throws -> Result<State.Output, State.Failure> {
    fatalError()
  }
}
