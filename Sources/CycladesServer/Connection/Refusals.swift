import CycladesReplication
import CycladesStore

/// The error replies for commands that were not executed, or whose outcome is unknown.
///
/// Client libraries act on the first word: they retry after CLUSTERDOWN and TRYAGAIN, follow MOVED,
/// and treat any other as final. So those three are sent only when the command certainly had no
/// effect.
enum Refusals {
  /// Appends the error for an outcome other than done.
  static func append(_ outcome: Outcome, to reply: inout Reply) {
    switch outcome {
    case .done: preconditionFailure("a command that was executed has a reply of its own")
    case .unknown: unknown(&reply)
    case .notDone(let refusal):
      switch refusal {
      case .noLeader: noLeader(&reply)
      case .overloaded:
        reply.appendError("TRYAGAIN the shard has too many commands in flight; not executed")
      case .tooLarge:
        reply.appendError(
          "ERR the command exceeds the size limit of a log entry (--max-value); not executed")
      case .noSuchGroup: noLeader(&reply)
      case .stopping:
        reply.appendError("TRYAGAIN this node is stopping; not executed")
      }
    }
  }

  static func unknown(_ reply: inout Reply) {
    reply.appendError(
      "UNKNOWNOUTCOME the command may or may not have been executed: contact with the shard's "
        + "leader was lost before it answered")
  }

  static func executedInPart(_ reply: inout Reply) {
    reply.appendError(
      "UNKNOWNOUTCOME the command was executed on some shards, but the others refused it"
    )
  }

  static func noLeader(_ reply: inout Reply) {
    reply.appendError("CLUSTERDOWN The cluster is down")
  }

  static func moved(to address: ClientAddress, slot: KeySlot, _ reply: inout Reply) {
    reply.appendError("MOVED \(slot.rawValue) \(address.host):\(address.port)")
  }

  static func notWhileSubscribed(_ command: Command, _ reply: inout Reply) {
    reply.appendError(
      "ERR Can't execute '\(command.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
        + "RESET are allowed in this context")
  }

  /// Begins as Redis' reply to an unknown command does, on which clients fall back to older ones.
  static func needsUpgrade(_ command: Command, _ reply: inout Reply) {
    reply.appendError(
      "ERR unknown command '\(command.name)': it needs cluster version "
        + "\(command.clusterVersion.rawValue); finish the upgrade of all nodes")
  }

  static func unauthenticated(_ reply: inout Reply) {
    reply.appendError("NOAUTH Authentication required.")
  }

  /// Protected mode's error, with Redis' code.
  static func withoutPassword(_ user: String) -> String {
    "DENIED The user '\(user)' has no password, so only clients on loopback may use it. Start the "
      + "nodes with --password-file, --users-file or --tls-client-roots. To serve other machines "
      + "without a password, start them with --insecure."
  }

  static func outOf(_ resource: Admission.Resource?, _ reply: inout Reply) {
    if resource == .disk {
      reply.appendError("OOM command not allowed: the disk of a node is almost full.")
    } else if resource == .diskReserve {
      reply.appendError(
        "OOM command not allowed: the disk of a node is full. Free some space there.")
    } else {
      reply.appendError("OOM command not allowed when used memory > 'maxmemory'.")
    }
  }

  static func crossSlot(_ reply: inout Reply) {
    reply.appendError("CROSSSLOT Keys in request don't hash to the same slot")
  }

  static func everyShard(_ command: Command, _ reply: inout Reply) {
    reply.appendError(
      "ERR '\(command.name)' needs all shards, so a transaction can include it only on the plain port"
    )
  }

  static func crossShard(_ reply: inout Reply) {
    reply.appendError(
      "CROSSSLOT Keys in request are in different shards; give them the same {tag}, or "
        + "connect to the plain port")
  }

  static let withoutScripts = "ERR this node was built without the Scripts trait"
}
