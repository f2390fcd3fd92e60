import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// What a reactor knows of those who keep what they read, in caches of their own.
///
/// A client is told of a change by the node that it asked, whose copies of shards apply it. Its reads are
/// linearizable, so what was changed before one was asked for cannot come back with the answer; and what is
/// changed later finds the key noted. A node that does not lead the shard applies it within a heartbeat. The word
/// of it leaves behind the answers that the client is owed, or it would keep an old value for ever.
///
/// Where a node may miss changes, clients are told to forget: one key at once when the node has no copy of its
/// shard, and who is to hear of all keys once a second then; and all when a copy was replaced, when slots change hands, and when a shard has had no leader for a
/// while, as seen from here: then the others may have one.
struct TrackingState {
  /// Clients of this reactor that track.
  var clients: Set<ConnectionID> = []
  var keys = TrackedKeys()
  /// Until when clients of the node's other reactors count as tracking.
  fileprivate var othersUntil: Instant?
  fileprivate var othersToldAt: Instant?
  /// When those who are to hear of all keys last forgot them, for want of a copy.
  fileprivate var forgottenAt: Instant?
  /// Of each shard, the copy that is here, and when it was last seen to have a leader.
  fileprivate var sources: [Source] = []

  fileprivate struct Source {
    var copy: ObjectIdentifier?
    var ledAt: Instant
    var isLost = false
  }

  /// How long a shard may be without a leader before clients forget what they read of it.
  fileprivate static let patience = Duration.milliseconds(500)

  /// How often the other reactors are told that clients track, and for how long they believe it.
  fileprivate static let interval = Duration.seconds(1)
  fileprivate static let validity = Duration.seconds(3)

  /// Whether changes of keys are to be noted.
  func isNeeded(at now: Instant) -> Bool {
    !clients.isEmpty || othersUntil.map { now < $0 } == true
  }
}

extension StoreNode {
  /// A client of another reactor tracks, or is about to.
  func trackForOthers() {
    tracking.othersUntil = reactor.now + TrackingState.validity
    noteChanges()
  }

  /// Has copies of shards note all changes, from now on.
  func noteChanges() {
    if areEventsNoted, !tracking.sources.isEmpty { return }
    areEventsNoted = true
    tracking.sources = (0..<UInt32(configuration.shardGroups)).map { shard in
      TrackingState.Source(copy: host.shard(shard).map { ObjectIdentifier($0) }, ledAt: reactor.now)
    }
    for shard in 0..<UInt32(configuration.shardGroups) {
      host.shard(shard)?.noteEvents(eventWish.kinds.union(.changes), eventSignal, of: shard)
    }
  }

  /// Tells who tracks what has changed in this turn; `nil` is all.
  func tellTrackers(of keys: [[UInt8]]?) {
    guard keys?.isEmpty != true else { return }
    forget(keys)
    siblings?.tellOthers { $0.forget(keys) }
  }

  /// Looks for reasons why changes may have been missed; now and then, while there is somebody who tracks.
  func keepTracking() {
    if let siblings, !tracking.clients.isEmpty,
      tracking.othersToldAt.map({ reactor.now - $0 >= TrackingState.interval }) ?? true
    {
      tracking.othersToldAt = reactor.now
      siblings.tellOthers { $0.trackForOthers() }
    }
    var isMissing = false
    for shard in tracking.sources.indices {
      var source = tracking.sources[shard]
      let copy = host.shard(UInt32(shard)).map { ObjectIdentifier($0) }
      if host.leader(of: UInt32(shard)) != nil {
        (source.ledAt, source.isLost) = (reactor.now, false)
      }
      let isLost = reactor.now - source.ledAt > TrackingState.patience
      isMissing = isMissing || source.copy != copy || isLost && !source.isLost
      (source.copy, source.isLost) = (copy, isLost)
      tracking.sources[shard] = source
    }
    if isMissing { tellTrackers(of: nil) }
    forgetUnheard()
  }

  /// Has those who are to hear of all keys forget them now and then, while changes of some are not heard of here.
  private func forgetUnheard() {
    let now = reactor.now
    guard tracking.forgottenAt.map({ now - $0 >= TrackingState.interval }) ?? true,
      table.shards.contains(where: { !hasCopy(of: UInt32($0)) })
    else { return }
    tracking.forgottenAt = now
    for client in broadcasts { clients[client]?.forget(nil) }
  }

  /// The clients that are to hear of all keys, or of those with some prefix.
  private var broadcasts: Set<ConnectionID> {
    tracking.clients.filter { clients[$0]?.session.tracking?.prefixes != nil }
  }

  /// Nobody tracks any more.
  func endTracking() { tracking.sources = [] }

  /// Has clients of this reactor forget keys; `nil` is all.
  private func forget(_ keys: [[UInt8]]?) {
    if tracking.clients.isEmpty { return }
    let broadcasts = broadcasts
    guard let keys else {
      // Once, though each shard says by itself that it was emptied.
      let told = tracking.keys.clients.union(broadcasts)
      tracking.keys = TrackedKeys()
      for client in told { clients[client]?.forget(nil) }
      return
    }
    var told: [ConnectionID: [[UInt8]]] = [:]
    var known: Set<[UInt8]> = []
    for key in keys where known.insert(key).inserted {
      // Who has read it before it began to hear of all keys is told once.
      for client in tracking.keys.take(key) where !broadcasts.contains(client) {
        told[client, default: []].append(key)
      }
      for client in broadcasts
      where clients[client]?.session.tracking?.covers(KeyName.own(key)) == true {
        told[client, default: []].append(key)
      }
    }
    for (client, keys) in told { clients[client]?.forget(keys) }
  }

  /// Whether this node has a copy of the shard that has a key, so that it hears of changes.
  func hears(of key: RawSpan) -> Bool {
    hasCopy(of: UInt32(table.shard(of: key)))
  }

  private func hasCopy(of shard: UInt32) -> Bool {
    siblings?.isHeld(shard) ?? (host.shard(shard) != nil)
  }

  /// Whether there may be a client of that number: of another reactor it shows when it is told something.
  func mayKnow(_ id: UInt64) -> Bool {
    id > 0 && (reactor(of: id) != nil || clients.numbered(id) != nil)
  }

  /// The reactor that has a client, where it is another one; they number theirs in turn.
  private func reactor(of client: UInt64) -> Int? {
    guard let share = siblings?.share else { return nil }
    let index = Int((client - 1) % UInt64(share.count))
    return index == share.index ? nil : index
  }

  /// Tells a client what another one is to forget.
  fileprivate func redirect(_ keys: [[UInt8]]?, from client: Client, to id: UInt64) {
    if let reactor = reactor(of: id), let siblings {
      let (connection, own) = (client.connection, siblings.share.index)
      siblings.tell(reactor) { node in
        if let other = node.clients.numbered(id) {
          return other.pushForgotten(keys, isForAnother: true)
        }
        node.siblings?.tell(own) { $0.clients[connection]?.noteBrokenRedirection() }
      }
    } else if let other = clients.numbered(id) {
      other.pushForgotten(keys, isForAnother: true)
    } else {
      client.noteBrokenRedirection()
    }
  }
}

extension Client {
  func startTracking(_ tracking: Tracking) {
    session.tracking = tracking
    node.tracking.clients.insert(connection)
    node.noteChanges()
  }

  func stopTracking() {
    if session.tracking == nil { return }
    session.tracking = nil
    node.tracking.clients.remove(connection)
  }

  /// Notes the keys of a command that was begun, when the client may keep what it reads.
  func track(_ command: Command, _ arguments: borrowing Arguments) {
    guard let tracking = session.tracking else { return }
    let isCaching = command.name == "client" && arguments.equals(1, "CACHING")
    defer {
      if tracking.caching != nil, !isCaching, !transaction.isQueueing {
        session.tracking?.caching = nil
      }
    }
    guard tracking.countsReads, command.isReadOnly || command.flags.contains(.script) else {
      return
    }
    for position in command.keyPositions(of: arguments) {
      if transaction.isQueueing {
        transaction.note(read: arguments[position])
      } else {
        track(arguments[position])
      }
    }
  }

  /// Notes a key that is being read.
  func track(_ key: RawSpan) {
    let copy = [UInt8](copying: key)
    if !node.hears(of: key) {
      forget([copy])
    } else if !node.tracking.keys.note(copy, connection) {
      // Too many keys: all begin anew, this one as the first.
      node.tellTrackers(of: nil)
      _ = node.tracking.keys.note(copy, connection)
    }
  }

  /// Tells the client, or who listens in its place, to forget what it kept of keys; `nil` is of all.
  fileprivate func forget(_ keys: [[UInt8]]?) {
    guard let tracking = session.tracking else { return }
    if let id = tracking.redirection {
      node.redirect(keys, from: self, to: id)
    } else {
      pushForgotten(keys, isForAnother: false)
    }
  }

  /// In RESP2 only those can be told that listen to channels, and only for others.
  fileprivate func pushForgotten(_ keys: [[UInt8]]?, isForAnother: Bool) {
    let version = session.version
    guard version == .v3 || isForAnother && !listening.isEmpty else { return }
    push(
      node.compose { reply in
        reply.appendPush(version == .v3 ? 2 : 3, version)
        reply.appendBulk(version == .v3 ? "invalidate" : "message")
        if version == .v2 { reply.appendBulk("__redis__:invalidate") }
        guard let keys else { return reply.appendNullArray(version) }
        reply.appendArray(keys.count)
        for key in keys { reply.appendBulk(KeyName.own(key)) }
      })
  }

  fileprivate func noteBrokenRedirection() {
    guard let tracking = session.tracking, let id = tracking.redirection else { return }
    session.tracking?.isBroken = true
    guard session.version == .v3 else { return }
    push(
      node.compose { reply in
        reply.appendPush(2, .v3)
        reply.appendBulk("tracking-redir-broken")
        reply.appendInteger(Int64(id))
      })
  }
}
