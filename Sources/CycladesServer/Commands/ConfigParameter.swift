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

  static let all: [Self] = [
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
    integer("slowlog-log-slower-than", -1...Int.max, { $0.statistics.slowLog.limits.microseconds })
    {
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
    Self(name: "loglevel", value: { describe($0.cluster.logger.logLevel) }) { text in
      let level = try choice(text, logLevels)
      return { ($0.cluster.logger.handler as? AdjustableLogHandler)?.setSharedLevel(level) }
    },
  ]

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
