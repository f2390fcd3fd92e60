import CycladesPaxos
import CycladesStateMachine
import Synchronization

#if ServiceLifecycle
  import ServiceLifecycle
#endif

extension Replicated {
  /// A single replica for unit tests, which needs no port, folder or thread, and always leads.
  ///
  /// Commands, results and the state pass through their codecs, so a mistake in a `Codable`
  /// conformance throws. Log time stays 0; ``InMemoryReplica`` controls time and leadership.
  public static func inMemory(_ state: State) -> Replicated {
    InMemoryReplica(state).replicated
  }
}

/// An in-memory replica whose time, snapshots and leadership a test controls.
///
/// ```swift
/// let replica = InMemoryReplica(Leases())
/// try await replica.replicated.propose(.acquire("printer", seconds: 10))
/// replica.advanceTime(by: .seconds(11))
/// try replica.restoreFromSnapshot()
/// ```
public final class InMemoryReplica<State: ReplicatedState>: Sendable {
  /// The replica, to pass to the code under test.
  public let replicated: Replicated<State>
  private let backend: InMemoryBackend<State>

  /// Starts as the leader, at a log time in milliseconds since 1970.
  public init(_ state: State, time: UInt64 = 0) {
    backend = InMemoryBackend(state, time: time)
    replicated = Replicated(backend: backend, link: backend.link)
    setLeading(true)
  }

  /// Moves log time forward by whole milliseconds, and expires what is due. Timers fire at their
  /// own times.
  public func advanceTime(by duration: Duration) {
    precondition(duration >= .zero, "log time never decreases")
    backend.advanceTime(by: UInt64(clamping: duration.attoseconds / 1_000_000_000_000_000))
  }

  /// Replaces the state with one restored from its snapshot, as a restart does. What the encoding
  /// leaves out is gone afterwards.
  public func restoreFromSnapshot() throws(ReplicationError) { try backend.restoreFromSnapshot() }

  /// Begins a new term of leadership, with a greater token, or ends it. Commands work either way,
  /// as they do on a follower.
  public func setLeading(_ isLeading: Bool) { backend.setLeading(isLeading) }
}

private final class InMemoryBackend<State: ReplicatedState>: ReplicatedBackend, CallSink {
  /// Unchecked, because the machine is used only under the lock.
  private struct Storage: @unchecked Sendable {
    var machine: TypedMachine<State>
    var context: ApplyContext
    var term: UInt64 = 0
    /// The slot at which the state's encoding is next checked.
    var checkAt: UInt64 = 0
  }

  let node: NodeID = 1
  let link = ReplicaLink<State>()
  private let initial: State
  private let storage: Mutex<Storage>

  init(_ state: State, time: UInt64) {
    initial = state
    storage = Mutex(
      Storage(
        machine: TypedMachine(state, link: link),
        context: .latest(time: time)))
  }

  var calls: any CallSink { self }
  var executor: any TaskExecutor { globalConcurrentExecutor }

  func submit(_ call: ReplicaCall, _ bytes: RawSpan) {
    do throws(ReplicationError) {
      switch call.attachment {
      case .none where call.kind != .command:
        return call.caller.resume(.reply(try answer(bytes)))
      case .none: return call.caller.resume(.reply(try apply(bytes)))
      case .batch(let batch):
        batch.commands.forEach { position, _, command in
          batch.outcomes.complete(
            position, Result { () throws(ReplicationError) in try apply(command) })
        }
      case .read(let read):
        try whileRunning { storage in
          storage.machine.advance(to: storage.context.time)
          if let view = storage.machine.view { read.run(on: view) }
        }
      }
      call.caller.resume(.reply(.empty))
    } catch {
      call.caller.resume(.failure(error))
    }
  }

  private func apply(_ command: RawSpan) throws(ReplicationError) -> SmallBytes {
    try whileRunning { storage throws(ReplicationError) in
      var reply = Reply()
      storage.context.slot += 1
      storage.machine.advance(to: storage.context.time)
      storage.machine.apply(command, storage.context, reply: &reply)
      do throws(ReplicationError) {
        if let failure = storage.machine.failure { throw failure }
        // A small state is checked after every command, and a large one less often.
        if storage.context.slot >= storage.checkAt {
          let byteCount = try storage.machine.state.checkSnapshot()
          storage.checkAt = storage.context.slot + UInt64(byteCount / 256)
        }
      } catch {
        link.finish(error)
        throw ReplicationError(.unknown, "the replica has stopped: \(error)")
      }
      return .shared(reply.bytes, reply.bytes.indices)
    }
  }

  private func answer(_ query: RawSpan) throws(ReplicationError) -> SmallBytes {
    try whileRunning { storage in
      var reply = Reply()
      storage.machine.read(query, storage.context, reply: &reply)
      return .shared(reply.bytes, reply.bytes.indices)
    }
  }

  func advanceTime(by milliseconds: UInt64) {
    storage.withLock {
      $0.machine.advance(from: $0.context.time, by: milliseconds)
      $0.context.time += milliseconds
      if let failure = $0.machine.failure { link.finish(failure) }
    }
  }

  func restoreFromSnapshot() throws(ReplicationError) {
    try whileRunning { storage throws(ReplicationError) in
      if let failure = storage.machine.failure { throw failure }
      try storage.machine.state.checkSnapshot()
      let restored = TypedMachine(initial, link: link)
      var (source, part) = (storage.machine.snapshot(), Reply())
      while source.next(into: &part, byteCountTarget: 1 << 20) {
        do {
          let bytes = part.bytes
          try restored.restore(bytes.rawSpan)
        } catch {
          throw .unusableState(State.self, StateCodingError(error))
        }
        part.removeAll()
      }
      storage.machine = restored
    }
  }

  func setLeading(_ isLeading: Bool) {
    storage.withLock {
      $0.term += 1
      link.leadershipChanged(
        leader: isLeading ? node : nil, token: isLeading ? FencingToken($0.term) : nil)
    }
  }

  func run() async throws(ReplicationError) {
    #if ServiceLifecycle
      await withGracefulShutdownHandler {
        _ = await link.status.first { $0.isFinished }
      } onGracefulShutdown: { [link] in
        link.finish()
      }
    #else
      _ = await link.status.first { $0.isFinished }
    #endif
    link.finish()
    if let failure = link.status.value.failure { throw failure }
  }

  func stop() { link.finish() }

  private func whileRunning<Value: Sendable>(
    _ body: (inout Storage) throws(ReplicationError) -> Value
  ) throws(ReplicationError) -> Value {
    if Task.isCancelled { throw .cancelled }
    return try storage.withLock { storage throws(ReplicationError) in
      let status = link.status.value
      guard !status.isFinished else {
        let cause = status.failure.map { ": \($0)" } ?? ""
        throw ReplicationError(.notDone, "the replica has stopped" + cause)
      }
      return try body(&storage)
    }
  }
}
