import CycladesTransport
internal import DequeModule
import Logging

/// Routing, retries, and the handling of replies.
extension StoreClient {
  /// The delay before retrying a call that was refused because a shard has no leader or is
  /// overloaded.
  static let retryDelay = Duration.milliseconds(20)

  /// Routes a call to its node, first assigning a sequence number if it needs one.
  func dispatch(_ call: Call) {
    guard !call.isComplete else { return }
    guard let slots = call.route.slots else { return send(call, to: call.node ?? anyNode()) }
    guard let shard = topology.shard(of: call.route.firstSlot ?? slots.lowerBound) else {
      refresh()
      return retryLater(call)
    }
    let isGathered = call.route.mayCrossShards && call.effect != .numbered
    if !isGathered, slots.clamped(to: shard.slots) != slots {
      guard call.group == nil else { return failAcrossShards(call) }
      guard plainPorts.isKnown else { return moveToPlainPort(call, after: nil) }
      call.route.needsPlainPort = true
    }
    if call.effect == .numbered, call.number == nil {
      // Queue after the calls that are already waiting.
      guard shard.waiting.isEmpty, let number = shard.number() else {
        shard.waiting.append(call)
        if shard.session == nil { openSession(shard) }
        return
      }
      call.number = number
    }
    send(call, to: shard)
  }

  private func send(_ call: Call, to shard: ShardView) {
    if call.route.needsPlainPort { return send(call, to: plainPort(near: shard.leader)) }
    if let link = shard.link, link.isReady { return put(call, on: link) }
    shard.link = links[shard.leader]
    send(call, to: node(for: shard))
  }

  /// The leader of a shard or, while the leader is unreachable, another node, which can redirect to
  /// its successor. The leader is tried again when its backoff expires even if other nodes are
  /// reachable, because nothing else would reconnect to it.
  private func node(for shard: ShardView) -> NodeAddress {
    links[shard.leader]?.isBackingOff == true ? anyNode() : shard.leader
  }

  /// A connected node, chosen round-robin; otherwise one that is not backing off, if any.
  func anyNode(of candidates: [NodeAddress]? = nil) -> NodeAddress {
    roundRobin += 1
    let nodes = candidates ?? topology.nodes
    let ready = nodes.filter { links[$0]?.isReady == true }
    if !ready.isEmpty { return ready[roundRobin % ready.count] }
    let open = nodes.filter { links[$0]?.isBackingOff != true }
    return open.isEmpty ? nodes[roundRobin % nodes.count] : open[roundRobin % open.count]
  }

  private func send(_ call: Call, to address: NodeAddress) {
    let link = link(to: address)
    switch link.state {
    case .ready: put(call, on: link)
    case .connecting: link.addToBacklog(call)
    case .failed: retryLater(call)
    }
  }

  private func put(_ call: Call, on link: NodeLink) {
    if call.mayHaveRun { statistics.repetitions += 1 }
    link.send(call)
    writeSoon(link)
  }

  /// Retries a call after a delay, or fails it if a retry is not safe.
  func retryLater(_ call: Call) {
    guard call.mayRetry else {
      return fail(
        call, .timedOut, "no definite reply arrived, and the command is not safe to retry")
    }
    call.retryAt = .now + Self.retryDelay
  }

  // MARK: - Sessions

  private func openSession(_ shard: ShardView) {
    guard !shard.isOpening else { return }
    shard.isOpening = true
    let slot = shard.slots.lowerBound
    // This is safe to retry, because the shard eventually expires unused sessions.
    let route = Route(effect: .none, slots: slot...slot)
    begin(StoreCommand("CYCLADES", "SESSION", slot), route, within: configuration.timeout) {
      result in
      shard.isOpening = false
      let waiting = shard.waiting
      switch result {
      case .success(let reply):
        if let session = reply.integer, session > 0 {
          shard.begin(UInt64(session))
          self.admitWaiting(shard)
          return
        }
        shard.waiting = []
        for call in waiting { self.fail(call, .badReply, "the shard did not return a session ID") }
      case .failure(let error):
        shard.waiting = []
        for call in waiting where !call.isComplete {
          if error.code == .server {
            self.complete(call, .failure(error))
          } else {
            self.retryLater(call)
          }
        }
      }
    }
  }

  /// Sends the waiting calls for which the session now has room.
  func admitWaiting(_ shard: ShardView) {
    guard !isClosed, !shard.waiting.isEmpty else { return }
    while let call = shard.waiting.first {
      if !call.isComplete {
        guard let number = shard.number() else { break }
        call.number = number
        send(call, to: shard)
      }
      shard.waiting.removeFirst()
    }
    if !shard.waiting.isEmpty, shard.session == nil { openSession(shard) }
  }

  // MARK: - Replies

  /// Handles the reply to the oldest call of a link.
  func received(_ item: ReplyParser.Item, on link: NodeLink) {
    if case .push = item { return }
    guard let call = link.takeOldest() else {
      logger.warning(
        "received a reply without a pending command", metadata: ["server": "\(link.address)"])
      return
    }
    call.isInFlight = false
    // After a protocol error, such as an oversized value, the server stops reading, so the calls
    // pipelined after this one did not run. A script can return the same text without that effect.
    if case .failure(let error) = item, error.description.hasPrefix("ERR Protocol error"),
      !call.runsScript
    {
      if !call.isComplete { fail(call, .server, error.description, error) }
      link.task?.cancel()
      return connectionLost(link, isUnread: true)
    }
    guard !call.isComplete else { return }
    switch item {
    case .reply(let reply): complete(call, .success(reply))
    case .failure(let error): handleError(call, error, from: link.address)
    case .push: break
    }
  }

  private func handleError(_ call: Call, _ error: StoreServerError, from node: NodeAddress) {
    switch error.kind {
    case "MOVED":
      followRedirect(error, call)
    case "CLUSTERDOWN", "TRYAGAIN", "LOADING":
      refresh()
      call.retryAt = .now + Self.retryDelay
    // A script may have written before it returned this error.
    case "CROSSSLOT" where call.route.needsPlainPort || !call.runsScript:
      handleCrossSlot(call, error, from: node)
    case "UNKNOWNOUTCOME":
      call.mayHaveRun = true
      refresh()
      retryLater(call)
    // A session whose sequence numbers the shard rejects is as useless as an expired one.
    case "NOSESSION", "STALESEQUENCE":
      guard let number = call.number else { return completeWithServerError(call, error) }
      number.shard.lose(number.session)
      // The calls waiting for this session may belong to another shard by now.
      let waiting = number.shard.waiting
      number.shard.waiting = []
      for call in waiting where !call.isComplete { retryLater(call) }
      if call.mayHaveRun {
        return fail(call, .timedOut, "the session expired before the reply arrived")
      }
      call.number = nil
      // The shard may also have been split before the session began, so that another shard owns the
      // key.
      refresh()
      call.retryAt = .now + Self.retryDelay
    case "OOM", "NOAUTH", "NOPERM":
      // A node returns these before it checks the session, so they say nothing about an earlier
      // attempt.
      guard call.number != nil, call.mayHaveRun else { return completeWithServerError(call, error) }
      retryLater(call)
    case "REPLYLOST":
      complete(
        call,
        .failure(StoreClientError(.replyLost, .done, "\(call.name): \(error.description)", error)))
    default:
      completeWithServerError(call, error)
    }
  }

  private func completeWithServerError(_ call: Call, _ error: StoreServerError) {
    let mayHaveWritten = call.runsScript && error.kind != "NOSCRIPT"
    // A group is sent again under new numbers if it is not done, and this refusal may have come
    // before the shard looked for an earlier attempt.
    let mayHaveRun = call.group != nil && call.mayHaveRun
    let outcome = mayHaveWritten || mayHaveRun ? StoreClientError.Outcome.unknown : .notDone
    complete(
      call,
      .failure(StoreClientError(.server, outcome, "\(call.name): \(error.description)", error)))
  }

  /// Follows a MOVED redirection.
  private func followRedirect(_ error: StoreServerError, _ call: Call) {
    guard let address = learn(fromRedirect: error) else {
      return completeWithServerError(call, error)
    }
    call.redirections += 1
    // During an election, two nodes may each redirect to the other.
    if call.redirections % 4 == 0 {
      call.retryAt = .now + Self.retryDelay
    } else if links[address]?.isBackingOff == true {
      call.retryAt = .now + Self.retryDelay
    } else {
      send(call, to: address)
    }
  }

  /// Records the leader that a MOVED reply names, and returns it; `nil` if the reply is malformed.
  @discardableResult
  func learn(fromRedirect error: StoreServerError) -> NodeAddress? {
    let words = error.description.split(separator: " ")
    guard words.count == 3, let slot = Int(words[1]), let address = NodeAddress(words[2]) else {
      return nil
    }
    topology.learn(address)
    topology.shard(of: slot)?.leader = address
    statistics.redirections += 1
    // Other slots may have moved with this one: after a split, half of a shard's.
    refresh()
    return address
  }

  /// Refreshes the slot map from any node.
  func refresh() {
    guard !isRefreshing, !isClosed else { return }
    isRefreshing = true
    if plainPorts.isKnown { learnPlainPorts() }
    begin(slotsQuery, Route(effect: .none), within: .seconds(2)) { result in
      if case .success(let reply) = result { _ = self.topology.update(reply) }
      // Rate-limit refreshes: many calls discover a stale map at the same time.
      Task { [weak self, executor = self.executor] in
        try? await executor.sleep(for: .milliseconds(50))
        await self?.endRefreshing()
      }
    }
  }

  private func endRefreshing() { isRefreshing = false }
}
