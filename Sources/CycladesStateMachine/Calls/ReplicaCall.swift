/// A command or query on its way from a task to a replica.
@usableFromInline package struct ReplicaCall: Sendable {
  @usableFromInline package enum Kind: Sendable {
    case command, leaderRead, localRead, staleRead
  }

  /// What a call has in place of bytes.
  @usableFromInline package enum Attachment: Sendable {
    case none
    case batch(PendingBatch)
    case read(any StateRead)
  }

  @usableFromInline package let caller: ReplicaCaller
  @usableFromInline package let attachment: Attachment
  @usableFromInline package let kind: Kind
  @usableFromInline package let group: UInt32

  @inlinable package init(
    _ kind: Kind, group: UInt32 = 0, _ attachment: Attachment = .none, for caller: ReplicaCaller
  ) {
    self.kind = kind
    self.group = group
    self.attachment = attachment
    self.caller = caller
  }
}

/// A closure that reads a typed state, and the place for its result.
@usableFromInline package protocol StateRead: AnyObject, Sendable {
  /// Called at most once, before the caller is resumed.
  func run(on view: AnyObject)
}

/// Takes the calls of tasks to a replica, on any thread.
@usableFromInline package protocol CallSink: AnyObject, Sendable {
  /// Copies the bytes, and resumes the caller now or later.
  func submit(_ call: ReplicaCall, _ bytes: RawSpan)
  /// Whether a client was closed. A replica reports its end in other ways.
  var isClosed: Bool { get }
}

extension CallSink {
  @usableFromInline package var isClosed: Bool { false }

  /// Submits a command or query, and returns the machine's reply.
  package nonisolated(nonsending) func call(
    _ kind: ReplicaCall.Kind, _ bytes: [UInt8], group: UInt32,
    _ attachment: ReplicaCall.Attachment = .none
  ) async throws(ReplicationError) -> [UInt8] {
    try await ReplicaCaller.wait {
      submit(ReplicaCall(kind, group: group, attachment, for: $0), bytes.rawSpan)
    }.withBytes { [UInt8](copying: $0) }
  }
}

/// The rest of the wait of a call that takes long, which a cancellation can end.
@usableFromInline package final class SlowCall: Sendable {
  private let isWrite: Bool
  private let channel = AsyncStream<Result<SmallBytes, ReplicationError>>.makeStream()

  package init(isWrite: Bool) { self.isWrite = isWrite }

  /// Only the first result counts.
  package func complete(_ result: Result<SmallBytes, ReplicationError>) {
    channel.continuation.yield(result)
    channel.continuation.finish()
  }

  @usableFromInline func wait() async throws(ReplicationError) -> SmallBytes {
    for await result in channel.stream { return try result.get() }
    throw .abandoned(isWrite: isWrite, because: "the task was cancelled")
  }
}

extension ReplicationError {
  /// The error for a cancelled call that has had no effect.
  @usableFromInline package static let cancelled = ReplicationError(
    .notDone, "the task was cancelled")

  /// The error for a submitted command or query whose reply is not awaited any longer.
  package static func abandoned(isWrite: Bool, because reason: String) -> ReplicationError {
    isWrite
      ? ReplicationError(.unknown, "\(reason): the command may or may not be executed")
      : ReplicationError(.notDone, reason)
  }
}
