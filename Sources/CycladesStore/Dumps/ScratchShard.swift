internal import CycladesStateMachine

/// Runs the commands of a key on an empty shard, to learn whether a cluster would accept them and
/// how much memory the key would take there.
package final class ScratchShard {
  package enum Verdict {
    case accepted(usedBytes: Int)
    /// The error reply.
    case refused(String)
  }

  private var shard: Shard

  /// - Parameter valueBytesMax: the cluster's `proto-max-bulk-len`.
  package init(valueBytesMax: Int) {
    shard = Shard(table: Table(seed: 0), valueBytesMax: valueBytesMax, isAlone: true)
    shard.clusterVersion = .latest
  }

  /// - Parameter commands: those of a ``RedisDump/Key``.
  package func run(_ commands: [[[UInt8]]], creating key: [UInt8]) -> Verdict {
    guard key.count <= StoreLimits.keyBytesMax else {
      return .refused("ERR a key name may have at most \(StoreLimits.keyBytesMax >> 10) KiB")
    }
    let refusal = shard.make(by: commands, time: 0, slot: 0, isLogged: true)
    let usedBytes = Int(shard.table.usedBytes(of: key.rawSpan))
    _ = shard.table.remove(key.rawSpan)
    // Large collections are freed step by step.
    while shard.table.sweep() {}
    guard let refusal else { return .accepted(usedBytes: usedBytes) }
    return .refused(String(decoding: refusal.dropFirst().dropLast(2), as: UTF8.self))
  }
}

extension Shard {
  /// Executes the commands that create a key; returns the error reply if one fails.
  mutating func make(
    by commands: [[[UInt8]]], time: Int64, slot: UInt64, isLogged: Bool
  ) -> [UInt8]? {
    let list = ArgumentList()
    for words in commands {
      let name = words[0]
      guard let command = Command.named(name.rawSpan), let run = command.run else {
        preconditionFailure("a dump is made of known commands")
      }
      let packed = PackedCommand.pack(command, Array(words.dropFirst()), .v2)
      guard PackedCommand.decode(packed.rawSpan, into: list) != nil else {
        preconditionFailure("a command that was just packed")
      }
      var answer = Reply()
      let step = Invocation(
        command: command, arguments: Arguments(packed.rawSpan, list), time: time,
        slot: slot, version: .v2, isLogged: isLogged)
      run(&self, step, &answer)
      if answer.bytes.first == UInt8(ascii: "-") { return answer.bytes }
    }
    return nil
  }
}
