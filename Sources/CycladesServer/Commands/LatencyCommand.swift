import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// LATENCY and its subcommands.
  ///
  /// The latency monitor is off, as in Redis by default, so there are no events.
  static func latency(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let version = client.session.version
    switch arguments.string(1).uppercased() {
    case "HISTOGRAM":
      var chosen: Set<String> = []
      for index in 2..<max(arguments.count, 2) {
        chosen.insert(arguments.string(index).lowercased())
      }
      let rows = client.node.commands.reports(of: client.node).commandTimes.called.filter {
        $0.replyCount > 0 && (chosen.isEmpty || chosen.contains($0.command.name))
      }
      reply.appendMap(rows.count, version)
      for row in rows {
        reply.appendBulk(row.command.name)
        reply.appendMap(2, version)
        reply.appendBulk("calls")
        reply.appendInteger(Int64(row.replyCount))
        reply.appendBulk("histogram_usec")
        let histogram = row.histogram
        reply.appendMap(histogram.count, version)
        for step in histogram {
          reply.appendInteger(Int64(step.microseconds))
          reply.appendInteger(Int64(step.count))
        }
      }
    case "LATEST" where arguments.count == 2: reply.appendArray(0)
    case "HISTORY":
      guard arguments.count == 3 else { throw .badSubcommand }
      reply.appendArray(0)
    case "GRAPH" where arguments.count == 3:
      throw .other("ERR No samples available for event '\(arguments.string(2).prefix(128))'")
    case "DOCTOR" where arguments.count == 2:
      reply.appendVerbatim(
        "Latency monitoring is disabled in this instance. See LATENCY HISTOGRAM and SLOWLOG GET.\n",
        version)
    case "RESET": reply.appendInteger(0)
    case "HELP" where arguments.count == 2:
      reply.appendHelp([
        "LATENCY <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "HISTOGRAM [<command> ...]",
        "    Return cumulative latency histograms, in buckets of 1, 2, 4... microseconds.",
        "LATEST, HISTORY <event>, GRAPH <event>, DOCTOR, RESET [<event> ...]",
        "    Return nothing: the latency monitor is off.",
      ])
    default:
      throw .badSubcommand
    }
  }
}
