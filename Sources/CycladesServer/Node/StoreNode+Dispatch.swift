import CycladesReplication
import CycladesStore
import CycladesTransport

/// The way of a parsed request: admission, then the transaction, the server, a feature or the
/// router.
extension StoreNode {
  /// Starts a command. Returns false if it must wait, which leaves it unparsed.
  // Every command passes here, where a call costs more than the checks.
  @inline(__always)
  func dispatch(
    _ command: Command, _ arguments: borrowing Arguments, _ request: RawSpan,
    from client: ClientConnection
  ) -> Bool {
    guard admits(command, arguments, from: client),
      !clients.throttle.isEngaged && request.byteCount <= admission.requestBytesMax
        || admitsGrowth(command, arguments, byteCount: request.byteCount, from: client)
    else {
      if !client.isHeldBack { statistics.times.value.began(command.code) }
      return !client.isHeldBack
    }
    let submittedBefore = client.submittedCount
    if client.database > 0 || command.crossesDatabases, command.hasKeys {
      let isStarted = databases.withStoredKeys(command, arguments, of: client) {
        start(command, $0, request, for: client)
      }
      guard isStarted else { return false }
    } else {
      guard start(command, arguments, request, for: client) else { return false }
    }
    if feed.isActive { feed.note(command, arguments, of: client) }
    // Other commands are counted, with their latency, when they complete.
    if client.submittedCount == submittedBefore || client.isBlocked {
      statistics.times.value.began(command.code)
    }
    return true
  }

  /// Whether a command may start; if not, it was rejected or is held back.
  @inline(__always)
  private func admits(
    _ command: Command, _ arguments: borrowing Arguments, from client: ClientConnection
  ) -> Bool {
    guard command.accepts(argumentCount: arguments.count) else {
      return rejectArity(of: command, from: client)
    }
    let flags = client.flags
    guard flags.contains(.authenticated) || command.flags.contains(.noAuth) else {
      return rejectUnauthenticated(client)
    }
    if flags.contains(.restricted), !access.authorize(command, arguments, for: client) {
      return false
    }
    if flags.contains(.subscribed), client.session.version == .v2,
      !commands.isAllowedWhileSubscribed(command)
    {
      return client.reject { Refusals.notWhileSubscribed(command, &$0) }
    }
    if admission.isRestricted, !admitsWhileRestricted(command, arguments, from: client) {
      return false
    }
    return command.clusterVersion == .v1 || isEnabled(command, for: client)
  }

  private func rejectUnauthenticated(_ client: ClientConnection) -> Bool {
    guard let error = access.protectedModeError(for: client) else {
      return client.reject { Refusals.unauthenticated(&$0) }
    }
    return client.reject { $0.appendError(error) }
  }

  /// Rejects a newer command that the port or the cluster version does not have. Before the node
  /// has read the map, the shard decides.
  private func isEnabled(_ command: Command, for client: ClientConnection) -> Bool {
    if client.port == .cluster, command.name == "swapdb" {
      return client.reject { $0.appendError("ERR SWAPDB is not allowed in cluster mode") }
    }
    guard cluster.version < command.clusterVersion, let version = cluster.map?.version,
      version < command.clusterVersion
    else { return true }
    return client.reject { Refusals.needsUpgrade(command, &$0) }
  }

  private func admitsWhileRestricted(
    _ command: Command, _ arguments: borrowing Arguments, from client: ClientConnection
  ) -> Bool {
    if admission.lacksSpace(for: command) { return admission.rejectForSpace(client) }
    guard let scope = admission.heldBack, client.port != .sentinel else { return true }
    if scope == .writes {
      let mayWrite =
        command.name == "exec"
        ? transactions.mayWrite(client) : scripts.mayWrite(command, arguments)
      if !mayWrite { return true }
    }
    client.pauseReading(.admission(admission))
    return false
  }

  /// Has a command that may need memory wait for eviction, and rejects one that can never fit.
  private func admitsGrowth(
    _ command: Command, _ arguments: borrowing Arguments, byteCount: Int,
    from client: ClientConnection
  ) -> Bool {
    if command.isReadOnly { return true }
    let isExec = command.scope == .server && command.name == "exec"
    let wraps =
      command.flags.contains(.script) || command.scope == .server && command.name == "cyclades"
    let mayGrow =
      command.flags.contains(.denyOOM) || isExec && transactions.mayWrite(client)
      || wraps && scripts.mayWrite(command, arguments)
    guard mayGrow else { return true }
    // A script may only look at its arguments, and without eviction it can displace nothing.
    if byteCount > admission.requestBytesMax, !wraps || clients.throttle.isEnabled {
      return admission.rejectForSpace(client)
    }
    if client.flags.contains(.multi), !isExec { return true }
    switch clients.throttle.verdict(for: client, byteCount: byteCount) {
    case .start: return true
    case .wait: return false
    case .timedOut:
      if isExec { transactions.discard(for: client) }
      return client.reject {
        $0.appendError("TRYAGAIN timed out waiting for keys to be evicted; not executed")
      }
    }
  }

  /// As in Redis, a malformed EXEC discards its transaction.
  private func rejectArity(of command: Command, from client: ClientConnection) -> Bool {
    guard command.name == "exec" else { return client.reject { $0.appendWrongArity(command) } }
    transactions.discard(for: client)
    return client.reject {
      $0.appendError(
        "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command")
    }
  }

  /// Starts a command whose keys have their stored names.
  private func start(
    _ command: Command, _ arguments: borrowing Arguments, _ request: RawSpan,
    for client: ClientConnection
  ) -> Bool {
    let isStarted =
      if client.flags.contains(.multi), !commands.isImmediate(command) {
        transactions.queue(command, arguments, request, for: client)
      } else if command.scope == .server {
        commands.start(command, arguments, request, for: client)
      } else if command.flags.isDisjoint(with: [.blocking, .script]) {
        router.route(command, arguments, for: client)
      } else if !command.isBlocking {
        scripts.evaluate(command, arguments, for: client)
      } else if command.mayWait(arguments) {
        blocking.start(command, arguments, for: client)
      } else {
        router.route(command, arguments, for: client)
      }
    if isStarted, client.flags.contains(.tracking) { track(command, arguments, of: client) }
    return isStarted
  }

  private func track(
    _ command: Command, _ arguments: borrowing Arguments, of client: ClientConnection
  ) {
    tracking.forEachCachedKey(command, arguments, of: client) { key in
      if client.flags.contains(.multi) {
        transactions.trackAtExec(key, for: client)
      } else {
        tracking.track(key, for: client)
      }
    }
  }
}

/// What a connection asks of the layers above it, besides `dispatch`. The node is its delegate, but
/// not through a protocol, which would keep `dispatch` from being inlined.
extension StoreNode {
  /// Handles a command that arrives before the users are known. Returns what `dispatch` would, or
  /// `nil` if the command may be dispatched.
  func interceptAtStartup(_ command: Command, from client: ClientConnection) -> Bool? {
    access.startupGate.intercept(command, from: client)
  }

  /// A client is still not authenticated after a request.
  func unauthenticatedRequestEnded(of client: ClientConnection) { access.limitReplies(of: client) }

  /// Whether the invalidations for an acknowledged write may not be queued yet.
  var mayOweInvalidations: Bool { tracking.catchUp.isNeeded }

  /// Calls `done` when the invalidations for all writes acknowledged so far are queued.
  func waitForInvalidations(_ done: @escaping () -> Void) { tracking.catchUp.wait(done) }

  /// A write has completed while clients track keys.
  func trackedWriteEnded() { tracking.catchUp.hurry() }

  /// The commands that a client's sequenced commands were waiting for have completed.
  func directCommandsEnded(of client: ClientConnection) { router.sequencer.wake(client) }

  /// Whether a command that is being submitted may add far more memory than it carries.
  func amplifies(_ command: Command, of client: ClientConnection) -> Bool {
    client.flags.contains(.multi) ? transactions.amplifies(client) : command.amplifies
  }

  /// A command was refused between MULTI and EXEC.
  func abortTransaction(of client: ClientConnection) { transactions.abort(for: client) }

  /// A client was disconnected because it spoke HTTP.
  func refusedHTTP(from address: String) { listeners.refusedHTTP(from: address) }
}
