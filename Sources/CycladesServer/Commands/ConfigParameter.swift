import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// A parameter that CONFIG SET changes on one reactor after another.
struct ConfigParameter: Sendable {
  /// Why a value is refused.
  struct Refusal: Error {
    let reason: String
  }

  /// Gives a reactor a value that has been checked.
  typealias Change = (StoreNode) -> Void

  let name: String
  /// The current value, as `parse` takes it.
  let value: @Sendable (StoreNode) -> String
  private let parse: @Sendable (String) throws -> Change

  /// The change that sets a value.
  ///
  /// - Throws: ``Refusal``.
  func change(to text: String) throws -> Change { try parse(text) }

  static func named(_ name: String) -> Self? { all.first { $0.name == name } }

  /// Gives a reactor the value that another has accepted.
  static func set(_ name: String, to text: String, on node: StoreNode) {
    try? named(name)?.change(to: text)(node)
  }

  static let all: [Self] =
    [
      Self(name: "maxmemory", value: { String($0.memory.limit ?? 0) }) { text in
        guard let bytes = parseByteCount(text) else {
          throw Refusal(reason: "argument must be a memory value")
        }
        return { $0.memory.configure(limit: bytes > 0 ? bytes : nil, policy: $0.memory.policy) }
      },
      Self(name: "maxmemory-policy", value: { $0.memory.policy.rawValue }) { text in
        let policy = try choice(text, MemoryPolicy.allCases.map { ($0.rawValue, $0) })
        return { $0.memory.configure(limit: $0.memory.limit, policy: policy) }
      },
      integer("maxclients", 1...1_000_000, { $0.listeners.maximumClients }) {
        $0.listeners.maximumClients = min($1, $0.cluster.configuration.clientsPossible)
      },
      integer(
        "slowlog-log-slower-than", -1...Int.max, { $0.statistics.slowLog.limits.microseconds }
      ) {
        $0.statistics.slowLog.limits.microseconds = $1
        $0.feed.logsAll = $1 == 0
      },
      integer("slowlog-max-len", 0...10_000, { $0.statistics.slowLog.limits.count }) {
        $0.statistics.slowLog.limits.count = $1
      },
      integer("timeout", 0...Int(Int32.max), { $0.limits.idleSeconds }) {
        $0.limits.idleSeconds = $1
      },
      // The kernel takes no more.
      integer("tcp-keepalive", 0...32_767, { $0.limits.keepaliveSeconds }) {
        $0.limits.keepaliveSeconds = $1
      },
      Self(name: "client-output-buffer-limit", value: { describeOutput($0.limits) }) { text in
        let limits = try outputLimits(text)
        return { for (kind, limit) in limits { $0.limits[outputOf: kind] = limit } }
      },
      Self(name: "client-query-buffer-limit", value: { String($0.clients.backlogBytesMax) }) {
        text in
        guard let bytes = parseByteCount(text), bytes >= 1 << 20 else {
          throw Refusal(reason: "argument must be a memory value of at least 1mb")
        }
        return { $0.clients.backlogBytesMax = bytes }
      },
      Self(name: "loglevel", value: { describe($0.cluster.logger.logLevel) }) { text in
        let level = try choice(text, logLevels)
        return { ($0.cluster.logger.handler as? AdjustableLogHandler)?.setSharedLevel(level) }
      },
    ] + inertDefaults.sorted(by: <).map(inert)

  /// Parameters that tune internals of Redis, with their defaults. Clients and test suites set them,
  /// so they are accepted and reported, but have no effect.
  private static let inertDefaults = [
    "activedefrag": "no", "active-expire-effort": "1", "activerehashing": "yes",
    "aof-rewrite-incremental-fsync": "yes", "aof-use-rdb-preamble": "yes",
    "auto-aof-rewrite-min-size": "67108864", "auto-aof-rewrite-percentage": "100",
    "busy-reply-threshold": "5000", "dynamic-hz": "yes", "hz": "10",
    "jemalloc-bg-thread": "yes", "latency-monitor-threshold": "0", "latency-tracking": "yes",
    "lazyfree-lazy-eviction": "yes", "lazyfree-lazy-expire": "yes",
    "lazyfree-lazy-server-del": "yes", "lazyfree-lazy-user-del": "yes",
    "lazyfree-lazy-user-flush": "yes", "lfu-decay-time": "1", "lfu-log-factor": "10",
    "list-compress-depth": "0", "lua-time-limit": "5000", "maxmemory-eviction-tenacity": "10",
    "maxmemory-samples": "16", "rdbcompression": "yes",
    "repl-backlog-size": "10485760", "repl-timeout": "60", "stop-writes-on-bgsave-error": "no",
  ]

  private static func inert(_ name: String, _ initial: String) -> Self {
    Self(name: name, value: { $0.settings.inertValues[name] ?? initial }) { text in
      let value =
        Int(initial) == nil
        ? try choice(text, [("yes", "yes"), ("no", "no")]) : parseByteCount(text).map(String.init)
      guard let value else { throw Refusal(reason: "argument couldn't be parsed into an integer") }
      return { $0.settings.inertValues[name] = value }
    }
  }

  private static func integer(
    _ name: String, _ range: ClosedRange<Int>, _ get: @escaping @Sendable (StoreNode) -> Int,
    _ set: @escaping @Sendable (StoreNode, Int) -> Void
  ) -> Self {
    Self(name: name, value: { String(get($0)) }) { text in
      guard let number = Int(text) else {
        throw Refusal(reason: "argument couldn't be parsed into an integer")
      }
      guard range.contains(number) else {
        throw Refusal(
          reason: "argument must be between \(range.lowerBound) and \(range.upperBound) inclusive")
      }
      return { set($0, number) }
    }
  }

  private static func choice<Value>(_ text: String, _ choices: [(String, Value)]) throws -> Value {
    if let choice = choices.first(where: { $0.0 == text.lowercased() }) { return choice.1 }
    let known = choices.map(\.0).joined(separator: ", ")
    throw Refusal(reason: "argument(s) must be one of the following: \(known)")
  }

  /// Redis' names of log levels.
  private static let logLevels: [(String, Logger.Level)] = [
    ("debug", .debug), ("verbose", .info), ("notice", .notice), ("warning", .warning),
    ("nothing", .critical),
  ]

  private static func describe(_ level: Logger.Level) -> String {
    (logLevels.last { $0.1 <= level } ?? logLevels[0]).0
  }

  private static func describeOutput(_ limits: ClientLimits) -> String {
    ClientLimits.Class.allCases.map { kind in
      let limit = limits[outputOf: kind]
      return "\(kind.rawValue) \(limit.hard) \(limit.soft) \(limit.seconds)"
    }.joined(separator: " ")
  }

  /// Parses `class hard soft seconds ...`.
  private static func outputLimits(
    _ text: String
  ) throws -> [(ClientLimits.Class, ClientLimits.OutputLimit)] {
    let words = text.lowercased().split(separator: " ").map(String.init)
    guard words.count.isMultiple(of: 4) else {
      throw Refusal(reason: "Wrong number of arguments in buffer limit configuration.")
    }
    return try stride(from: 0, to: words.count, by: 4).map { index in
      let name = words[index] == "replica" ? "slave" : words[index]
      guard let kind = ClientLimits.Class(rawValue: name) else {
        throw Refusal(reason: "Invalid client class specified in buffer limit configuration.")
      }
      guard let hard = parseByteCount(words[index + 1]),
        let soft = parseByteCount(words[index + 2]), let seconds = Int(words[index + 3]),
        seconds >= 0
      else {
        throw Refusal(
          reason: "Error in hard, soft or soft_seconds setting in buffer limit configuration.")
      }
      return (kind, ClientLimits.OutputLimit(hard: hard, soft: soft, seconds: seconds))
    }
  }
}
