import CycladesReplication
import CycladesStore
import CycladesTransport

/// What a client asked for with CLIENT TRACKING: to be told when keys change whose values it may have kept.
struct TrackingOptions {
  /// Which reads count.
  enum Choice {
    case all
    /// OPTIN: those behind CLIENT CACHING YES.
    case chosen
    /// OPTOUT: all but those behind CLIENT CACHING NO.
    case notDeclined
  }

  private(set) var choice = Choice.all
  /// Of BCAST: how the keys begin of which the client is told, whoever reads them; one empty prefix is all.
  /// `nil` for those that it reads.
  private(set) var prefixes: [[UInt8]]?
  /// NOLOOP, which is only reported: to be told of one's own changes costs another read, and misses nothing.
  private(set) var isLoopless = false
  /// The client that is told in place of this one.
  private(set) var redirection: UInt64?
  /// That client is gone.
  var isBroken = false
  /// What CLIENT CACHING said of the next command, or of the transaction that it begins.
  var caching: Bool?

  /// Reads the options of CLIENT TRACKING ON, which go on from what was asked for `before`.
  init(_ arguments: borrowing Arguments, before: TrackingOptions?) throws(CommandError) {
    var isBroadcast = false
    var given: [[UInt8]] = []
    var choices: [Choice] = []
    var index = 3
    while index < arguments.count {
      let hasValue = index + 1 < arguments.count
      if hasValue, arguments.equals(index, "REDIRECT") {
        index += 1
        guard redirection == nil else {
          throw .other("ERR A client can only redirect to a single other client")
        }
        guard let id = arguments.integer(index) else { throw .notAnInteger }
        redirection = UInt64(max(id, 0))
      } else if hasValue, arguments.equals(index, "PREFIX") {
        index += 1
        given.append([UInt8](copying: arguments[index]))
      } else if arguments.equals(index, "BCAST") {
        isBroadcast = true
      } else if arguments.equals(index, "OPTIN") {
        choices.append(.chosen)
      } else if arguments.equals(index, "OPTOUT") {
        choices.append(.notDeclined)
      } else if arguments.equals(index, "NOLOOP") {
        isLoopless = true
      } else {
        throw .syntax
      }
      index += 1
    }
    guard isBroadcast || given.isEmpty else {
      throw .other("ERR PREFIX option requires BCAST mode to be enabled")
    }
    if let before, isBroadcast != (before.prefixes != nil) {
      throw Self.refusal("BCAST mode on/off")
    }
    guard !isBroadcast || choices.isEmpty else {
      throw .other("ERR OPTIN and OPTOUT are not compatible with BCAST")
    }
    guard Set(choices).count < 2 else {
      throw .other("ERR You can't specify both OPTIN mode and OPTOUT mode")
    }
    choice = choices.first ?? .all
    if let before, choice != .all, before.choice != .all, choice != before.choice {
      throw Self.refusal("OPTIN/OPTOUT mode")
    }
    guard isBroadcast else { return }
    let known = before?.prefixes ?? []
    for (place, prefix) in given.enumerated() {
      if let other = known.first(where: { Self.overlap(prefix, $0) }) {
        throw Self.refusal(prefix, "an existing", other)
      }
      if let other = given[(place + 1)...].first(where: { Self.overlap(prefix, $0) }) {
        throw Self.refusal(prefix, "another provided", other)
      }
    }
    prefixes = known + (given.isEmpty && known.isEmpty ? [[]] : given)
  }

  private static func overlap(_ a: [UInt8], _ b: [UInt8]) -> Bool {
    a.starts(with: b) || b.starts(with: a)
  }

  private static func refusal(_ mode: String) -> CommandError {
    .other(
      "ERR You can't switch \(mode) before disabling tracking for this client, and then re-enabling it "
        + "with a different mode.")
  }

  private static func refusal(_ prefix: [UInt8], _ kind: String, _ other: [UInt8]) -> CommandError {
    .other(
      "ERR Prefix '\(String(decoding: prefix.prefix(128), as: UTF8.self))' overlaps with \(kind) prefix "
        + "'\(String(decoding: other.prefix(128), as: UTF8.self))'. Prefixes for a single client must not "
        + "overlap.")
  }

  /// Whether the client may keep what the next command reads.
  var countsReads: Bool {
    switch choice {
    case .all: prefixes == nil
    case .chosen: caching == true
    case .notDeclined: caching != false
    }
  }

  /// Whether the client is told of a key, whoever reads it.
  func covers(_ key: [UInt8]) -> Bool {
    prefixes?.contains { key.starts(with: $0) } ?? false
  }

  /// What CLIENT TRACKINGINFO says.
  var flags: [String] {
    var flags = ["on"]
    if prefixes != nil { flags.append("bcast") }
    if choice == .chosen { flags += caching == true ? ["optin", "caching-yes"] : ["optin"] }
    if choice == .notDeclined { flags += caching == false ? ["optout", "caching-no"] : ["optout"] }
    if isLoopless { flags.append("noloop") }
    if isBroken { flags.append("broken_redirect") }
    return flags
  }
}
