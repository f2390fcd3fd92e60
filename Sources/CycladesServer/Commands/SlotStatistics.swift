import CycladesReplication
import CycladesStore
import CycladesTransport

/// CLUSTER SLOT-STATS, whose one metric is `key-count`, as in Redis by default.
///
/// Keys are not counted by slot, so each reactor scans its shards, a little in every iteration.
struct SlotStatistics: Sendable {
  private var slots = 0..<KeySlot.count
  /// For ORDERBY: whether the fullest slots come first.
  private var isDescending: Bool?
  private var limit = KeySlot.count

  private static let keysPerIteration = 4096

  /// Parses `SLOTSRANGE start end` or `ORDERBY metric [LIMIT count] [ASC | DESC]`.
  init(_ arguments: borrowing Arguments) throws(CommandError) {
    if arguments.count == 5, arguments.equals(2, "SLOTSRANGE") {
      guard let start = arguments.integer(3), let end = arguments.integer(4),
        min(start, end) >= 0, max(start, end) < KeySlot.count
      else { throw .other("ERR Invalid or out of range slot") }
      guard start <= end else {
        throw .other("ERR Start slot number \(start) is greater than end slot number \(end)")
      }
      slots = Int(start)..<Int(end) + 1
    } else if arguments.count > 3, arguments.equals(2, "ORDERBY") {
      try parseOrder(arguments)
    } else {
      throw .other(
        "ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP.")
    }
  }

  private mutating func parseOrder(_ arguments: borrowing Arguments) throws(CommandError) {
    guard arguments.equals(3, "KEY-COUNT") else {
      throw .other("ERR Unrecognized sort metric for ORDERBY.")
    }
    (isDescending, limit) = (true, 16)
    var (index, seen) = (4, Set<Bool>())
    while index < arguments.count {
      let isLimit = arguments.equals(index, "LIMIT") && index + 1 < arguments.count
      if isLimit {
        guard let count = arguments.integer(index + 1), count > 0, count <= KeySlot.count else {
          throw .other("ERR Limit has to lie in between 1 and 16384 (maximum number of slots).")
        }
        limit = Int(count)
      } else {
        isDescending = arguments.equals(index, "DESC")
        guard isDescending == true || arguments.equals(index, "ASC") else { throw .syntax }
      }
      guard seen.insert(isLimit).inserted else {
        throw .other("ERR Multiple filters of the same type are disallowed.")
      }
      index += isLimit ? 2 : 1
    }
  }

  /// Counts the keys of the shards that this node leads, and replies.
  func start(for client: ClientConnection) {
    let cluster = client.node.cluster
    let shards = cluster.table.shards.filter {
      cluster.host.leader(of: UInt32($0)) == cluster.id
        && cluster.table.slots(of: $0).overlaps(slots)
    }
    let owned = shards.flatMap { cluster.table.slots(of: $0).clamped(to: slots) }.sorted()
    let sequence = client.waitForTask()
    let (origin, connection) = (cluster.share.index, client.connection)
    Scan(shards: shards.map { UInt32($0) }, origin: origin) { node, counts in
      node.clients[connection]?.completeBarrier(sequence) {
        append(owned, counts, $0.session.version, &$1)
      }
    }.schedule(on: client.node)
  }

  private func append(_ owned: [Int], _ counts: [Int], _ version: RESPVersion, _ reply: inout Reply)
  {
    var shown = owned
    if let isDescending {
      let sign = isDescending ? -1 : 1
      shown.sort { (sign * counts[$0], $0) < (sign * counts[$1], $1) }
    }
    reply.appendArray(min(shown.count, limit))
    for slot in shown.prefix(limit) {
      reply.appendArray(2)
      reply.appendInteger(Int64(slot))
      reply.appendMap(1, version)
      reply.appendBulk("key-count")
      reply.appendInteger(Int64(counts[slot]))
    }
  }

  /// A scan in progress, which travels to the reactor of each shard, and then back to `origin`.
  private struct Scan: Sendable {
    var shards: [UInt32]
    let origin: Int
    var cursor: UInt64 = 0
    var counts = [Int](repeating: 0, count: KeySlot.count)
    let done: @Sendable (StoreNode, [Int]) -> Void

    func schedule(on node: StoreNode) {
      let share = node.cluster.share
      let reactor = shards.last.map { share.owner(of: $0) } ?? origin
      if reactor != share.index {
        node.siblings?.tell(reactor) { step(on: $0) }
      } else {
        node.cluster.reactor.schedule(after: .zero) { step(on: node) }
      }
    }

    private func step(on node: StoreNode) {
      guard let id = shards.last else { return done(node, counts) }
      var next = self
      next.cursor =
        node.cluster.host.shard(id)?.countKeys(
          bySlot: &next.counts, from: cursor, count: SlotStatistics.keysPerIteration) ?? 0
      if next.cursor == 0 { next.shards.removeLast() }
      next.schedule(on: node)
    }
  }
}
