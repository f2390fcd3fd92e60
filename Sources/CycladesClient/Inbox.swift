import CycladesTransport

/// What tasks have handed to the client since its actor last looked.
///
/// Unchecked: `local` is used only on the client's reactor, and by its actor.
final class Inbox: @unchecked Sendable {
  struct Batch {
    var calls: [Call] = []
    private(set) var commands: [SmallCommand] = []
    private(set) var bytes: [UInt8] = []
    /// Whether the actor has been asked to take it.
    private var isAnnounced = false

    /// Copies a small command, so that the actor's thread reads one buffer per batch, and not
    /// objects that are in another processor's cache.
    @inline(__always) mutating func append(
      _ command: StoreCommand, _ route: SmallRoute, for caller: Caller, isLocal: Bool
    ) {
      let start = bytes.count
      command.encoded.withSpan { bytes.append(span: $0) }
      commands.append(
        SmallCommand(
          caller: caller, range: start..<bytes.count, wordCount: command.wordCount,
          slot: route.slot, isWrite: route.isWrite, isLocal: isLocal))
    }

    @inline(__always) fileprivate mutating func add(_ change: (inout Batch) -> Void) -> Bool {
      change(&self)
      return !exchange(&isAnnounced, with: true)
    }

    fileprivate mutating func take() -> Batch? {
      guard isAnnounced else { return nil }
      let taken = exchange(&self, with: Batch())
      // The next batch is likely to be of the same size.
      commands.reserveCapacity(min(taken.commands.count, 1024))
      bytes.reserveCapacity(min(taken.bytes.count, 120 << 10))
      return taken
    }
  }

  private let local = Guarded(Batch())
  private let shared = Lock(Batch())

  /// Returns true for the first change of a batch, whose caller must wake the actor.
  @inline(__always) func add(isLocal: Bool, _ change: (inout Batch) -> Void) -> Bool {
    isLocal ? local.value.add(change) : shared.withLock { $0.add(change) }
  }

  /// Whether the reactor's tasks have posted enough to keep a server busy while the rest of them run.
  var isLocalFull: Bool { local.value.commands.count >= 2 * CallGroup.membersMax }

  func take(isLocal: Bool) -> Batch? {
    isLocal ? local.value.take() : shared.withLock { $0.take() }
  }
}
