import CycladesReplication
import CycladesStore

extension ServerCommands {
  static func multi(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard !client.flags.contains(.multi) else { throw .other("ERR MULTI calls can not be nested") }
    client.node.transactions.begin(for: client)
    reply.appendOK()
  }

  static func discard(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard client.flags.contains(.multi) else { throw .other("ERR DISCARD without MULTI") }
    try unwatch(client, arguments, &reply)
  }

  static func unwatch(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    client.node.transactions.discard(for: client)
    reply.appendOK()
  }

  static func watch(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    client.node.transactions.watch(arguments, for: client)
  }

  static func exec(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    client.node.transactions.execute(for: client)
  }
}
