import CycladesReplication
import CycladesClient
import CycladesStatus
import CycladesStore
import CycladesTransport

/// Checks before any write whether the target cluster would accept each key, and whether all keys
/// fit into its memory.
struct TargetLimits {
  /// The cluster's `--max-value`.
  let valueBytesMax: Int
  private let reports: [StatusReport]
  private let shard: ScratchShard
  private var usedBytesBySlot = [Int](repeating: 0, count: KeySlot.count)

  private static let argumentsMax = 1 << 20

  init(of cluster: TargetCluster, at connect: String, _ terminal: Terminal) async throws {
    var dialogue = try await cluster.dialogue()
    do {
      let reply = try await dialogue.ask(
        ["CONFIG", "GET", "proto-max-bulk-len"], within: .seconds(30))
      valueBytesMax = reply["proto-max-bulk-len"]?.integer ?? 512 << 20
    } catch let error as StoreServerError {
      terminal.line("warning: the sizes of values cannot be checked in advance: \(error)")
      valueBytesMax = 512 << 20
    }
    shard = ScratchShard(valueBytesMax: valueBytesMax)
    let first = try await StatusReport.fetch(from: try parsed(connect, "connect"))
    var reports = [first]
    for node in first.nodes where node.id != first.node && node.isConnected {
      guard let address = node.plainAddress,
        let report = try? await StatusReport.fetch(from: SocketAddress(parsing: address))
      else { continue }
      reports.append(report)
    }
    self.reports = reports
  }

  /// Accounts for a key; returns why the cluster would refuse it, as a predicate of "the key".
  mutating func admit(_ commands: [[[UInt8]]], creating key: [UInt8]) -> String? {
    let tooLarge = "is too large for the cluster's --max-value of \(valueBytesMax.grouped) bytes"
    guard commands.allSatisfy({ $0.count <= Self.argumentsMax }) else {
      return "has a stream entry with too many fields"
    }
    guard Self.requestBytes(commands) <= valueBytesMax else { return tooLarge }
    switch shard.run(commands, creating: key) {
    case .accepted(let usedBytes):
      usedBytesBySlot[Int(KeySlot(key.rawSpan).rawValue)] += usedBytes
      return nil
    case .refused(let error):
      return error.contains("proto-max-bulk-len") && valueBytesMax < StoreLimits.elementBytesMax
        ? tooLarge : "would be refused (\(error))"
    }
  }

  /// The least `--max-value` under which ``KeyBatch`` can send these commands: that of the longest
  /// argument of a single command, or of a transaction, which holds one large command or up to 1
  /// MiB in up to 256 small ones.
  private static func requestBytes(_ commands: [[[UInt8]]]) -> Int {
    if commands.count == 1 { return commands[0].reduce(0) { max($0, $1.count) } }
    let payloads = commands.map { $0.reduce(0) { $0 + $1.count } }
    let framing = commands.map { 16 + 4 * $0.count }
    let small =
      min(payloads.reduce(0, +), 1 << 20) + min(framing.reduce(0, +), 256 * framing.max()!)
    return zip(payloads, framing).reduce(small) { max($0, $1.0 + $1.1) }
  }

  /// One message for each node whose share of the admitted keys exceeds its memory limit.
  var memoryShortages: [String] {
    reports.compactMap { report in
      let needed = report.shards.filter { $0.members.contains(report.node) }.reduce(0) {
        $0 + usedBytesBySlot[$1.firstSlot..<$1.lastSlot + 1].reduce(0, +)
      }
      guard let limit = report.memory?.limitBytes, needed > limit else { return nil }
      return
        "the keys need \(needed.grouped) bytes on node \(report.node), whose --max-memory is \(limit.grouped)"
    }
  }
}
