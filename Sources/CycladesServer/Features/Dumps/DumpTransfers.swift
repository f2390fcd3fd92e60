import CycladesReplication
import CycladesStore
import CycladesTransport

/// REPLCONF and SYNC, as `redis-cli --rdb` uses them: sends an RDB file and closes the connection.
///
/// The file is written first, so a slow client holds no snapshot. On the cluster port it has the
/// shards with slots that this node has led since the client connected: `redis-cli --cluster backup`
/// asks every master, and must miss no slot whose shard or leader changes meanwhile.
final class DumpTransfers: Feature {
  private struct Options {
    /// Whether the client has introduced itself as a replica, which would wait for changes.
    var isReplica = false
    var hasOnlyFunctions = false
  }

  private final class Transfer {
    unowned let client: ClientConnection
    let sequence: UInt64
    var job: DumpJob?
    /// The size of the file, once it is complete.
    var byteCount: Int?

    init(_ client: ClientConnection) { (self.client, sequence) = (client, client.waitForTask()) }
  }

  static let noReplicas =
    "ERR Cyclades cannot stream its changes to a Redis replica; use redis-cli --rdb for a copy"

  private let cluster: ClusterView
  private let router: Router
  private let memory: MemoryManager
  private var options = ConnectionTable<Options>()
  private var transfers = ConnectionTable<Transfer>()

  private static let keepAliveInterval = Duration.seconds(1)
  private static let pollInterval = Duration.milliseconds(2)
  /// How long a client may read nothing.
  private static let timeout = Duration.seconds(60)

  init(_ cluster: ClusterView, router: Router, memory: MemoryManager) {
    self.cluster = cluster
    self.router = router
    self.memory = memory
  }

  func release() { transfers = ConnectionTable() }

  func connectionReset(_ client: ClientConnection) {
    options.remove(client.connection)
    transfers.remove(client.connection)?.job?.cancel()
  }

  /// REPLCONF
  func configure(
    _ arguments: borrowing Arguments, for client: ClientConnection
  ) throws(CommandError) {
    guard arguments.count % 2 == 1 else { throw .syntax }
    var changed = options[client.connection] ?? Options()
    for index in stride(from: 1, to: arguments.count, by: 2) {
      let value = arguments.string(index + 1).lowercased()
      switch arguments.string(index).lowercased() {
      case "capa", "rdb-only": break
      case "rdb-filter-only":
        guard value == "functions" else {
          throw .other("ERR Unsupported rdb-filter-only option: \(value)")
        }
        changed.hasOnlyFunctions = true
      case "listening-port", "ip-address": changed.isReplica = true
      default: throw .other("ERR Unrecognized REPLCONF option: \(arguments.string(index))")
      }
    }
    options.insert(changed, for: client.connection)
  }

  /// SYNC. The client must have no pending replies.
  func send(to client: ClientConnection) {
    let options = options[client.connection] ?? Options()
    if options.isReplica { return client.respond { $0.appendError(Self.noReplicas) } }
    let transfer = Transfer(client)
    transfers.insert(transfer, for: client.connection)
    let start = client.port == .cluster ? client.connectedAt : nil
    let isOfNode = start != nil && !options.hasOnlyFunctions
    transfer.job = DumpJob(cluster, memory: memory, isOfNode: isOfNode) { [router] shard in
      if options.hasOnlyFunctions { return false }
      return start.map { router.leadership.hasLed(UInt32(shard), since: $0) } ?? true
    } done: { [weak self, weak transfer] result in
      guard let self, let transfer else { return }
      switch result {
      case .success(let byteCount):
        transfer.byteCount = byteCount
        cluster.reactor.send(transfer.client.connection, copying: "$\(byteCount)\r\n")
        sendFile(of: transfer, from: 0, waitingSince: cluster.reactor.now)
      case .failure(let error):
        end(transfer) { $0.appendError("ERR the RDB file was not written: \(error)") }
      }
    }
    keepAlive(transfer)
  }

  /// Until the file is complete, sends empty lines, as Redis does.
  private func keepAlive(_ transfer: Transfer) {
    cluster.reactor.schedule(after: Self.keepAliveInterval) { [weak self, weak transfer] in
      guard let self, let transfer, transfer.byteCount == nil else { return }
      cluster.reactor.send(transfer.client.connection, copying: "\n")
      keepAlive(transfer)
    }
  }

  private func sendFile(of transfer: Transfer, from offset: Int, waitingSince since: Instant) {
    let (reactor, connection) = (cluster.reactor, transfer.client.connection)
    guard offset != transfer.byteCount else { return end(transfer) { _ in } }
    guard reactor.queuedBytes(connection) <= DumpFile.chunkBytes else {
      guard reactor.now - since < Self.timeout else { return transfer.client.kill() }
      reactor.schedule(after: Self.pollInterval) { [weak self, weak transfer] in
        if let transfer { self?.sendFile(of: transfer, from: offset, waitingSince: since) }
      }
      return
    }
    transfer.job?.file.perform {
      try $0.read(at: offset)
    } then: { [weak self, weak transfer] in
      guard let transfer else { return }
      guard case .success(let chunk) = $0, !chunk.isEmpty else { return transfer.client.kill() }
      reactor.send(connection, copying: chunk)
      self?.sendFile(of: transfer, from: offset + chunk.count, waitingSince: reactor.now)
    }
  }

  private func end(_ transfer: Transfer, _ write: (inout Reply) -> Void) {
    let client = transfer.client
    transfers.remove(client.connection)
    client.end(isResponding: true)
    client.completeBarrier(transfer.sequence) { write(&$1) }
  }
}
