import FoundationEssentials

/// The stored state of one lock or election, and the atomic steps on it.
///
/// This is the lock recipe of etcd and ZooKeeper. Each contender appends a *ticket* to a stream and
/// keeps a key of its own alive, its lease. The oldest ticket with a live lease holds the lock.
///
/// ```
/// cyclades:v1:{lock:NAME}       stream of tickets, with the fields `id` and `holder`
/// cyclades:v1:{lock:NAME}:ID    the lease of a ticket
/// cyclades:v1:released:ID       the channel that announces the end of a ticket
/// ```
///
/// No step needs compare-and-set, and so neither Lua nor WATCH. A contender renews and deletes only
/// its own lease, and a lease that is gone never returns, so anyone may delete its ticket.
///
/// A fencing token is a ticket's stream ID, which the server takes from log time. There is no
/// counter that could be evicted, and the stream can expire with its last lease.
struct LockQueue: Sendable {
  enum Kind: String {
    case lock, election
  }

  struct Ticket: Sendable {
    /// Random, and never reused.
    let id: String
    let position: StoreStreamID
    var holder = ""

    /// With 10 bits for the sequence, a token is exact as a double until the year 2248.
    var token: UInt64? {
      position.sequence < 1 << 10 ? position.milliseconds << 10 | position.sequence : nil
    }
  }

  /// Where a ticket stands after a renewal.
  enum Standing {
    case first
    /// First, but log time is still in the ticket's millisecond. If the stream were evicted now, a
    /// new one could repeat the ticket's ID.
    case firstTooEarly
    case behind(Ticket)
    case gone
  }

  let client: StoreClient
  /// The kind and name, for messages.
  let label: String
  let key: [UInt8]
  /// Runs a transaction. Tests replace it to delay requests and to lose replies.
  var transaction: @Sendable ([StoreCommand]) async throws(StoreClientError) -> [StoreReply]

  /// The longest pause between reads of a lease, in case the announcement of its end is lost.
  static let pollIntervalMax = Duration.milliseconds(500)

  init(_ kind: Kind, _ name: some StoreArgument, on client: StoreClient) {
    self.client = client
    label = "\(kind) \(quoted(name))"
    // A brace would end the hash tag early, and let one name's keys collide with another's.
    let escaped = name.storedBytes.flatMap { byte in
      "%{}".utf8.contains(byte) ? Array("%\(String(byte, radix: 16))".utf8) : [byte]
    }
    key = "cyclades:v1:{\(kind):".utf8 + escaped + "}".utf8
    transaction = { commands async throws(StoreClientError) in
      try await client.transaction(commands)
    }
  }

  static func makeID() -> String { UUID().uuidString }

  /// Appends a ticket and starts its lease.
  func join(id: String, holder: String, lease: Duration) async throws(StoreClientError) -> Ticket {
    let milliseconds = lease.millisecondsRoundedUp
    let replies = try await run([
      StoreCommand("XADD", key, "*", "id", id, "holder", holder),
      StoreCommand("SET", leaseKey(id), "", "PX", milliseconds),
      // The stream outlives all its leases. GT alone would skip a key without a TTL.
      StoreCommand("PEXPIRE", key, milliseconds, "NX"),
      StoreCommand("PEXPIRE", key, milliseconds, "GT"),
    ])
    return Ticket(id: id, position: try replies[0].streamID(), holder: holder)
  }

  /// Restarts the lease of a ticket unless it has ended.
  func renew(_ ticket: Ticket, lease: Duration) async throws(StoreClientError) -> Standing {
    let milliseconds = lease.millisecondsRoundedUp
    let replies = try await run([
      StoreCommand("PEXPIRE", leaseKey(ticket.id), milliseconds),
      StoreCommand("PEXPIRETIME", leaseKey(ticket.id)),
      StoreCommand("PEXPIRE", key, milliseconds, "GT"),
      StoreCommand("XREVRANGE", key, ticket.position, "-", "COUNT", 2),
    ])
    let tickets = try replies[3].streamEntries().map(Ticket.init)
    guard try replies[0].boolean(), tickets.first?.id == ticket.id else { return .gone }
    if tickets.count > 1 { return .behind(tickets[1]) }
    let logTime = try replies[1].integer() - milliseconds
    return logTime > ticket.position.milliseconds ? .first : .firstTooEarly
  }

  /// Ends a ticket and wakes its successor. Returns whether it was live until then.
  @discardableResult
  func leave(_ ticket: Ticket) async throws(StoreClientError) -> Bool {
    let replies = try await run([
      StoreCommand("DEL", leaseKey(ticket.id)), StoreCommand("XDEL", key, ticket.position),
    ])
    // Waiters poll too, so nothing has to wait for this message.
    Task { _ = try? await client.send("PUBLISH", Self.channel(of: ticket), "") }
    return try (replies[0].boolean(), replies[1].boolean()) == (true, true)
  }

  /// Ends a ticket whose `join` had an unknown outcome. Its successor deletes it from the stream.
  func revoke(id: String) async throws(StoreClientError) {
    _ = try await run([StoreCommand("DEL", leaseKey(id))])
  }

  /// The oldest ticket with a live lease.
  func first() async throws(StoreClientError) -> Ticket? {
    var start = StoreBound<StoreStreamID>.unbounded
    while let entry = try await client.xrange(key, min: start, count: 1).first {
      let ticket = Ticket(entry)
      if ticket.token != nil, try await client.exists(leaseKey(ticket.id)) { return ticket }
      start = .exclusive(entry.id)
    }
    return nil
  }

  /// Deletes another contender's ticket if its lease has ended. Returns whether it has.
  func removeIfEnded(_ ticket: Ticket) async throws(StoreClientError) -> Bool {
    guard try await !client.exists(leaseKey(ticket.id)) else { return false }
    try await client.xdel(key, ids: [ticket.position])
    return true
  }

  /// Waits until a ticket may have ended, or at most until `deadline`. Callers check for themselves.
  func waitForEnd(of ticket: Ticket, until deadline: ContinuousClock.Instant) async {
    let lease = leaseKey(ticket.id)
    await withTaskGroup(of: Void.self) { group in
      group.addTask {
        do {
          for try await _ in client.subscribe(to: Self.channel(of: ticket)) { return }
        } catch {}
        // Without the subscription, as for a user with no access to channels, polling suffices.
        try? await Task.sleep(until: deadline)
      }
      group.addTask {
        var pause = Duration.milliseconds(10)
        while (try? await Task.sleep(for: pause)) != nil {
          guard let ttl = try? await client.ttl(lease), ttl != .missing else { return }
          pause = min(pause * 4, Self.pollIntervalMax)
          if case .expires(let left) = ttl { pause = min(pause, left + .milliseconds(10)) }
        }
      }
      group.addTask { try? await Task.sleep(until: deadline) }
      await group.next()
      group.cancelAll()
    }
  }

  private static func channel(of ticket: Ticket) -> String { "cyclades:v1:released:\(ticket.id)" }

  private func leaseKey(_ id: String) -> [UInt8] { key + ":\(id)".utf8 }

  private func run(_ commands: [StoreCommand]) async throws(StoreClientError) -> [ReplyReader] {
    let replies = try await transaction(commands)
    for case .error(let error) in replies {
      throw StoreClientError(
        .server, .notDone, "\(error). Check that nothing else writes the key \(quoted(key))", error)
    }
    return replies.map { ReplyReader($0, to: label, key: nil) }
  }
}

extension LockQueue.Ticket {
  fileprivate init(_ entry: StoreStreamEntry) {
    self.init(id: entry["id"] ?? "", position: entry.id, holder: entry["holder"] ?? "")
  }
}

extension StoreClientError {
  /// Whether the same request may succeed once the cluster is available again.
  var isTransient: Bool { [.timedOut, .unreachable, .overloaded, .replyLost].contains(code) }
}
