import CycladesReplication
import CycladesStore
import CycladesTransport

/// What CLIENT PAUSE holds back of the commands that come to a reactor, until its time is over or CLIENT UNPAUSE
/// comes.
///
/// It is about the clients of one node: what is written through others goes on, and keys expire.
struct Suspension {
  /// Which commands wait.
  enum Extent {
    /// Those that may change data, and those that Redis passes on to replicas.
    case writes
    /// All, CLIENT UNPAUSE included, as in Redis.
    case all
  }

  fileprivate let extent: Extent
  fileprivate let end: Instant
  fileprivate let timer: Timer
}

extension StoreNode {
  /// Holds commands back from now on. One pause makes another neither shorter nor narrower.
  func suspend(_ extent: Suspension.Extent, for duration: Duration) {
    var end = reactor.now + duration
    var extent = extent
    if let suspension {
      reactor.cancel(suspension.timer)
      end = max(end, suspension.end)
      if suspension.extent == .all { extent = .all }
    }
    let timer = reactor.schedule(after: end - reactor.now) { [weak self] in self?.endSuspension() }
    suspension = Suspension(extent: extent, end: end, timer: timer)
  }

  /// Has the clients that wait go on.
  func endSuspension() {
    guard let ended = suspension else { return }
    reactor.cancel(ended.timer)
    suspension = nil
    resumeSuspended()
  }

  /// How long a hold lasts at most: who asked for it may be gone.
  static let holdMax = Duration.milliseconds(500)

  /// Holds writes back for one client, as CLIENT PAUSE does; but neither ends the other.
  func hold(for client: UInt64, atMost duration: Duration = StoreNode.holdMax) {
    guard holds[client] == nil else { return }
    holds[client] = reactor.schedule(after: duration) { [weak self] in
      _ = self?.endHold(for: client)
    }
  }

  /// Ends a hold; false when it was over before.
  func endHold(for client: UInt64) -> Bool {
    guard let timer = holds.removeValue(forKey: client) else { return false }
    reactor.cancel(timer)
    resumeSuspended()
    return true
  }

  /// Which commands wait; `nil` when none do.
  var suspended: Suspension.Extent? { suspension?.extent ?? (holds.isEmpty ? nil : .writes) }

  private func resumeSuspended() {
    for client in clients.byAge where client.isSuspended { client.resumeIfPossible() }
  }

  /// How many clients wait for the end.
  var suspendedCount: Int { suspended == nil ? 0 : clients.byAge.count { $0.isSuspended } }
}

extension Client {
  /// Whether CLIENT PAUSE holds the command at hand back, which then waits unparsed.
  func isHeldBack(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    guard let extent = node.suspended, extent == .all || mayChange(command, arguments)
    else { return false }
    pauseReading(.suspended)
    return true
  }

  /// Whether a request waits while CLIENT PAUSE holds back writes.
  func mayChange(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    switch command.name {
    case "exec": transaction.mayChange
    case "cyclades":
      arguments.equals(1, "ONCE")
        || arguments.equals(1, "ALL") && arguments.count > 2
          && Command.named(arguments[2])?.mayChange == true
    case "function": FunctionChange.subcommands.contains(arguments.string(1).lowercased())
    default: command.mayChange && !(command.flags.contains(.script) && onlyReads(arguments))
    }
  }

  /// Whether a script or a function says of itself that it only reads: "#!lua flags=no-writes".
  private func onlyReads(_ arguments: borrowing Arguments) -> Bool {
    var text = [UInt8](copying: arguments[1])
    if !arguments.equals(0, "EVAL") {
      guard let (named, onlyReads) = try? self.text(of: arguments) else { return false }
      if onlyReads { return true }
      text = named
    }
    guard text.starts(with: "#!".utf8) else { return false }
    let words = text.prefix { $0 != UInt8(ascii: "\n") }.split { " ,=".utf8.contains($0) }
    return words.contains { $0.elementsEqual("no-writes".utf8) }
  }
}

extension Command {
  /// Whether the command changes data, or may, or Redis passes it on to replicas.
  fileprivate var mayChange: Bool {
    flags.contains(.write) || flags.contains(.script) && !isReadOnly
      || ["pfcount", "publish", "spublish"].contains(name)
  }
}
