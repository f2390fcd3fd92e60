import CycladesActors
import CycladesReplication
import FastCodableMacro

/// Commands and queries consist of a counter's name.
struct RawCounters: StateMachine {
  private var values: [String: Int] = [:]

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(littleEndian: values[String(utf8: command), default: 0].increase(by: 1))
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(littleEndian: values[String(utf8: query), default: 0])
  }

  func snapshot() -> any SnapshotSource {
    WholeSnapshot((try? StateCodec.codable().encode(values)) ?? [])
  }

  mutating func restore(_ part: RawSpan) throws {
    values = try StateCodec.codable().decode([UInt8](copying: part))
  }
}

struct CodableCounters: ReplicatedState, Codable {
  struct Command: Codable {
    var name: String
    var amount: Int
  }

  var values: [String: Int] = [:]

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    values[command.name, default: 0].increase(by: command.amount)
  }
}

#if Macros
  @FastCodable struct MacroCounters: ReplicatedState {
    @FastCodable struct Command {
      var name: String
      var amount: Int
    }

    var values: [String: Int] = [:]

    mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
      values[command.name, default: 0].increase(by: command.amount)
    }
  }
#endif
