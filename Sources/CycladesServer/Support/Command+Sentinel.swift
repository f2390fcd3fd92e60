import CycladesStore

extension Command {
  private static let sentinelNames: Set<String> = [
    "acl", "auth", "client", "command", "hello", "info", "ping", "psubscribe", "publish",
    "punsubscribe", "role", "sentinel", "subscribe", "unsubscribe",
  ]

  /// Whether a Redis Sentinel has this command.
  var isSentinelCommand: Bool { Self.sentinelNames.contains(name) }
}
