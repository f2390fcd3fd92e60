import CycladesReplication
import CycladesStore
import CycladesTransport

/// The client connections of one reactor, and the resources that they share.
final class Clients {
  let cluster: ClusterView
  let statistics: Statistics
  let replyBudget: ReplyBudget
  let throttle: WriteThrottle
  let windowLimits: ReplyWindow.Limits
  let parser: RequestParser
  /// Accepts little more than AUTH and HELLO need.
  let unauthenticatedParser: RequestParser
  private(set) var stallDetector: StallDetector
  /// Bytes of MULTI queues, subscriptions and input backlogs, over all clients.
  var retainedBytes = 0
  /// The limit of `retainedBytes`: a quarter of the buffer budget.
  let retainedBytesMax: Int
  /// `client-query-buffer-limit`: the limit of a client's ``InputBacklog``.
  var backlogBytesMax = 1 << 30
  /// Whether any client has CLIENT TRACKING on.
  var hasTrackers = false
  /// The limit of a client's unread pushes, in bytes.
  var subscriberBytesMax: Int

  private var table = ConnectionTable<ClientConnection>()
  private var nextID: UInt64 = 0
  private var scratch = Reply()

  init(_ cluster: ClusterView, statistics: Statistics) {
    self.cluster = cluster
    self.statistics = statistics
    let (reactor, configuration) = (cluster.reactor, cluster.configuration)
    replyBudget = ReplyBudget(reactor, limitBytes: configuration.replyBytesMax)
    throttle = WriteThrottle(timeout: configuration.timeout)
    windowLimits = ReplyWindow.Limits(queuedMax: configuration.reactor.sendHighWatermark)
    parser = configuration.makeParser()
    var limits = RequestLimits()
    limits.argumentsMax = 10
    limits.bulkBytesMax = 16 << 10
    limits.requestBytesMax = 64 << 10
    limits.inlineBytesMax = 16 << 10
    unauthenticatedParser = RequestParser(limits: limits)
    stallDetector = StallDetector(reactor.now)
    retainedBytesMax = reactor.pool.statistics.budgetBytes / 4
    subscriberBytesMax = configuration.subscriberBytesMax
  }

  /// A node that restarts continues from the clock, because other nodes' clients may still know
  /// its earlier IDs.
  func start() {
    let isRestart = cluster.host.heldGroups.contains { $0.last > 0 }
    nextID = ClientID.first(
      of: cluster.id, cluster.share, from: isRestart ? cluster.reactor.wallClockMilliseconds : 0)
  }

  var count: Int { table.count }

  /// The client of a connection; `nil` once it has closed.
  subscript(_ connection: ConnectionID) -> ClientConnection? { table[connection] }

  /// All clients, in no particular order.
  var all: [ClientConnection] { table.values }

  /// All clients, oldest first.
  var byAge: [ClientConnection] { table.values.sorted { $0.id < $1.id } }

  /// The client with a CLIENT ID, if it is on this reactor.
  func client(id: UInt64) -> ClientConnection? { table.values.first { $0.id == id } }

  /// The reactor that assigns a CLIENT ID; `nil` if it is this one.
  func reactor(ofClient id: UInt64) -> Int? {
    let index = ClientID.reactor(of: id, among: cluster.share.count)
    return index == cluster.share.index ? nil : index
  }

  /// Registers a new connection.
  func open(_ connection: ConnectionID, port: ClientPort, node: StoreNode) -> ClientConnection {
    let client = ClientConnection(
      id: nextID, connection: connection, port: port, clients: self, node: node)
    nextID += UInt64(cluster.share.count)
    table.insert(client, for: connection)
    return client
  }

  func remove(_ connection: ConnectionID) -> ClientConnection? { table.remove(connection) }

  /// Drops all clients, which refer back to the node.
  func release() {
    table = ConnectionTable()
    throttle.release()
  }

  func iterationEnding() {
    stallDetector.iterationEnding(cluster.reactor.now)
    replyBudget.sampleBuffers()
    statistics.traffic.sample(at: cluster.reactor.now)
  }

  /// Builds a reply in a reused buffer, which is copied only if the result outlives the next call.
  func compose(_ write: (inout Reply) -> Void) -> [UInt8] {
    // Swapped out, because a command may reply to other clients while its own reply is being built.
    var reply = Reply()
    swap(&reply, &scratch)
    reply.removeAll()
    write(&reply)
    defer { swap(&reply, &scratch) }
    return reply.bytes
  }
}
