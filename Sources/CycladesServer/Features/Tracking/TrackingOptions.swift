import CycladesReplication
import CycladesStore
import CycladesTransport

/// The options of CLIENT TRACKING.
struct TrackingOptions {
  /// Which reads are tracked.
  enum Choice {
    case all
    /// OPTIN: only those after CLIENT CACHING YES.
    case optIn
    /// OPTOUT: all but those after CLIENT CACHING NO.
    case optOut
  }

  private(set) var choice = Choice.all
  /// The key prefixes of BCAST mode; an empty prefix matches all keys. `nil` in the default mode.
  private(set) var prefixes: [[UInt8]]?
  /// NOLOOP: the client's own writes are not invalidated.
  private(set) var isNoLoop = false
  /// The ID of the client that receives the invalidations instead (REDIRECT).
  private(set) var redirection: UInt64?
  /// Whether that client has disconnected.
  var isBroken = false
  /// The CLIENT CACHING choice for the next command or transaction.
  var caching: Bool?

  /// Parses the options of CLIENT TRACKING ON, which extend the client's options `before`.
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
        choices.append(.optIn)
      } else if arguments.equals(index, "OPTOUT") {
        choices.append(.optOut)
      } else if arguments.equals(index, "NOLOOP") {
        isNoLoop = true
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

  /// Whether the client may cache what the next command reads.
  var countsReads: Bool {
    switch choice {
    case .all: prefixes == nil
    case .optIn: caching == true
    case .optOut: caching != false
    }
  }

  /// Which BCAST prefix a key matches, if any.
  func prefixIndex(of key: [UInt8]) -> Int? {
    prefixes?.firstIndex { key.starts(with: $0) }
  }

  /// The flags for CLIENT TRACKINGINFO.
  var flags: [String] {
    var flags = ["on"]
    if prefixes != nil { flags.append("bcast") }
    if choice == .optIn { flags += caching == true ? ["optin", "caching-yes"] : ["optin"] }
    if choice == .optOut { flags += caching == false ? ["optout", "caching-no"] : ["optout"] }
    if isNoLoop { flags.append("noloop") }
    if isBroken { flags.append("broken_redirect") }
    return flags
  }
}
