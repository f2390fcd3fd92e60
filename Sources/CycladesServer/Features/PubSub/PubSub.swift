import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

extension StoreNode {
  /// Notes that a client of this reactor listens. All reactors of all nodes know, to say how many do.
  func listen(_ kind: Subscriptions.Kind, _ name: [UInt8], _ client: ConnectionID) {
    subscriptions.add(kind, name, client)
    tellAudience(kind, name, begins: true)
    guard let siblings else { return }
    let client = client.known(elsewhere: siblings.share.index)
    siblings.tellOthers { $0.subscriptions.add(kind, name, client) }
  }

  func stopListening(_ kind: Subscriptions.Kind, _ name: [UInt8], _ client: ConnectionID) {
    subscriptions.remove(kind, name, client)
    tellAudience(kind, name, begins: false)
    guard let siblings else { return }
    let client = client.known(elsewhere: siblings.share.index)
    siblings.tellOthers { $0.subscriptions.remove(kind, name, client) }
  }

  private func tellAudience(_ kind: Subscriptions.Kind, _ name: [UInt8], begins: Bool) {
    guard kind != .commands else { return }
    host.remind(audience.change(kind, name, begins: begins).rawSpan)
  }

  /// Says now and then how far this reactor has come with telling who listens.
  func repeatAudience() {
    if let notice = audience.tick(now: reactor.now) { host.remind(notice.rawSpan) }
  }

  /// Takes in what another node told of listeners; false when it is about something else.
  func heardOfAudience(_ notice: RawSpan, from peer: NodeID) -> Bool {
    audience.heard(notice, from: peer, now: reactor.now, subscriptions) { notice, peer in
      if let peer { host.notify(notice.rawSpan, to: peer) } else { host.remind(notice.rawSpan) }
    }
  }

  /// Delivers a message to this node's clients, and has the other nodes do so.
  ///
  /// - Returns: how many times it is delivered, as far as this node knows who listens through others.
  func publish(_ message: PublishedMessage) -> Int {
    // A script of the same client may have published before.
    tellPublished()
    return tell(message)
  }

  private func tell(_ message: PublishedMessage) -> Int {
    statistics.messages += 1
    return spread(message) + audience.count(of: message)
  }

  /// The names of a kind that have listeners on any node, in order.
  func listenedNames(_ kind: Subscriptions.Kind) -> [[UInt8]] {
    let elsewhere = audience.names(kind)
    if elsewhere.isEmpty { return subscriptions.names(kind) }
    return Set(subscriptions.names(kind) + elsewhere).sorted { $0.lexicographicallyPrecedes($1) }
  }

  /// Delivers a message here, and has the other nodes do so.
  @discardableResult
  func spread(_ message: PublishedMessage) -> Int {
    host.notify(message.bytes.rawSpan)
    return deliver(message)
  }

  /// Delivers what scripts have published: once a turn, and before other messages.
  func tellPublished() {
    for message in outbox.take() {
      _ = tell(
        PublishedMessage(
          message.isSharded ? .shardChannel : .channel, channel: message.channel,
          payload: message.payload))
    }
  }

  /// Another node's client published a message.
  func noticed(_ notice: RawSpan) {
    if let message = PublishedMessage(notice) { _ = deliver(message) }
  }

  private func deliver(_ message: PublishedMessage) -> Int {
    var count = 0
    let word = message.kind == .shardChannel ? "smessage" : "message"
    var push = Push { reply, version in
      reply.appendPush(3, version)
      reply.appendBulk(word)
      reply.appendBulk(message.channel)
      reply.appendBulk(message.payload)
    }
    subscriptions.forEach(message.kind, message.channel) { connection in
      count += deliver(&push, to: connection)
    }
    guard message.kind == .channel else { return count }
    subscriptions.forEachMatch(of: message.channel) { pattern, connections in
      var push = Push { reply, version in
        reply.appendPush(4, version)
        reply.appendBulk("pmessage")
        reply.appendBulk(pattern)
        reply.appendBulk(message.channel)
        reply.appendBulk(message.payload)
      }
      for connection in connections { count += deliver(&push, to: connection) }
    }
    return count
  }

  private func deliver(_ push: inout Push, to connection: ConnectionID) -> Int {
    // Its reactor hears of the message as other nodes do.
    if connection.reactor != nil { return 1 }
    guard let client = clients[connection] else { return 0 }
    client.push(push.bytes(client.session.version))
    return 1
  }
}

/// A message in the protocol versions that its listeners speak, each put together once.
private struct Push {
  private let write: (inout Reply, RESPVersion) -> Void
  private var forms: [RESPVersion: [UInt8]] = [:]

  init(_ write: @escaping (inout Reply, RESPVersion) -> Void) { self.write = write }

  mutating func bytes(_ version: RESPVersion) -> [UInt8] {
    if let form = forms[version] { return form }
    var reply = Reply()
    write(&reply, version)
    forms[version] = reply.bytes
    return reply.bytes
  }
}
