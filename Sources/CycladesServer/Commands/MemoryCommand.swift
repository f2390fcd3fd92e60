import CycladesReplication
import CycladesStore
import CycladesSupport

/// The memory of a node, as INFO and MEMORY show it. All sizes are in bytes.
struct MemoryFigures {
  /// Keys and values, as they count against `maxmemory`.
  let used: Int
  let peak: Int
  /// What the tables have allocated for them, including spare capacity.
  let allocated: Int
  let resident = residentBytes()
  /// Replies that clients have not read, queued transactions, and subscriptions.
  let clients: Int
  let keyCount: Int

  init(_ parts: [ReactorReport]) {
    used = parts.total(\.usedBytes)
    peak = parts.reduce(used) { max($0, $1.peakBytes) }
    allocated = parts.total(\.allocatedBytes)
    clients = parts.total(\.clientBytes)
    keyCount = parts.reduce(0) { $0 + $1.keyCounts.values.reduce(0, +) }
  }

  /// As in Redis, it says little while there is little data.
  var fragmentation: Double { used > 0 ? Double(resident) / Double(used) : 0 }

  var percentOfPeak: Double { peak > 0 ? 100 * Double(used) / Double(peak) : 100 }
}

extension ServerCommands {
  /// MEMORY STATS | DOCTOR | MALLOC-STATS | PURGE. Shards answer the other subcommands.
  static func memory(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard arguments.count == 2 else { throw .badSubcommand }
    let (node, version) = (client.node, client.session.version)
    let figures = MemoryFigures(node.commands.reports(of: node))
    switch arguments.string(1).uppercased() {
    case "STATS": append(figures, version, &reply)
    case "DOCTOR": reply.appendVerbatim(diagnosis(figures, limit: node.memory.limit), version)
    case "MALLOC-STATS":
      // Redis' reply with glibc's allocator.
      reply.appendBulk("Stats not supported for the current allocator")
    // The `CommandRunner` has waited for it.
    case "PURGE": reply.appendOK()
    default: throw .badSubcommand
    }
  }

  private static func append(_ figures: MemoryFigures, _ version: RESPVersion, _ reply: inout Reply)
  {
    let counts: KeyValuePairs<String, Int> = [
      "peak.allocated": figures.peak, "total.allocated": figures.used,
      "clients.normal": figures.clients, "keys.count": figures.keyCount,
      "keys.bytes-per-key": figures.keyCount > 0 ? figures.used / figures.keyCount : 0,
      "dataset.bytes": figures.used, "allocator.allocated": figures.allocated,
      "allocator.resident": figures.resident,
      "fragmentation.bytes": figures.resident - figures.used,
    ]
    let ratios: KeyValuePairs<String, Double> = [
      "dataset.percentage": 100 * Double(figures.used)
        / Double(max(figures.allocated, figures.used, 1)),
      "peak.percentage": figures.percentOfPeak, "fragmentation": figures.fragmentation,
    ]
    reply.appendMap(counts.count + ratios.count, version)
    for (name, count) in counts {
      reply.appendBulk(name)
      reply.appendInteger(Int64(count))
    }
    for (name, ratio) in ratios {
      reply.appendBulk(name)
      reply.appendDouble(ratio, version)
    }
  }

  private static func diagnosis(_ figures: MemoryFigures, limit: Int?) -> String {
    let (used, resident) = (Info.humanBytes(figures.used), Info.humanBytes(figures.resident))
    var lines = ["Keys and values take \(used) of the \(resident) that this process has resident."]
    if let limit, figures.used > limit / 10 * 9 {
      lines.append("They are near or above maxmemory, which is \(Info.humanBytes(limit)).")
    }
    if figures.peak - figures.used > max(figures.used / 2, 64 << 20) {
      let peak = Info.humanBytes(figures.peak)
      lines.append(
        "They took \(peak) at their peak. MEMORY PURGE returns free pages to the system.")
    }
    return lines.map { $0 + "\n" }.joined()
  }
}
