import CycladesReplication
import CycladesStore

/// The commands for RDB files.
extension ServerCommands {
  /// Delays a command until the connection's earlier ones have completed, so that the file has
  /// their writes. Returns `nil` if none is pending.
  static func afterPendingReplies(_ client: ClientConnection, _: borrowing Arguments) -> Bool? {
    if client.pendingCount == 0 { return nil }
    client.pauseReading(.pendingReplies)
    return false
  }

  static func save(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    if let isStarted = afterPendingReplies(client, arguments) { return isStarted }
    client.node.saves.save(for: client)
    return true
  }

  static func sync(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    if let isStarted = afterPendingReplies(client, arguments) { return isStarted }
    client.node.dumpTransfers.send(to: client)
    return true
  }

  /// BGSAVE [SCHEDULE]
  static func saveInBackground(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let maySchedule = arguments.count == 2 && arguments.equals(1, "SCHEDULE")
    guard maySchedule || arguments.count == 1 else { throw .syntax }
    client.node.saves.saveInBackground(orSchedule: maySchedule, &reply)
  }

  static func lastSave(_ client: ClientConnection, _: borrowing Arguments, _ reply: inout Reply) {
    reply.appendInteger(Int64(client.node.saves.status.savedAt))
  }

  static func replicationConfig(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    try client.node.dumpTransfers.configure(arguments, for: client)
    reply.appendOK()
  }

  static func partialSync(_: ClientConnection, _: borrowing Arguments, _ reply: inout Reply) {
    reply.appendError(DumpTransfers.noReplicas)
  }

  static func rewriteLog(_: ClientConnection, _: borrowing Arguments, _ reply: inout Reply) {
    reply.appendError("ERR there is no append-only file; nodes compact their logs by themselves")
  }
}
