import CycladesReplication
import CycladesStore

extension ClientConnection {
  /// Whether the connection is to a plain port that answers as a standalone Redis does.
  var isStandalone: Bool { port == .plain && clients.cluster.configuration.isPlainPortStandalone }
}

/// What a plain port hides from clients that probe for a cluster.
extension ServerCommands {
  static let clusterDisabled = CommandError.other("ERR This instance has cluster support disabled")

  static func clusterKeysUnlessStandalone(
    _ client: ClientConnection, _ arguments: borrowing Arguments
  ) -> Bool? {
    client.isStandalone ? nil : clusterKeys(client, arguments)
  }

  static func clusterUnlessStandalone(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    if client.isStandalone { throw clusterDisabled }
    try cluster(client, arguments, &reply)
  }

  /// CYCLADES CLUSTER subcommand ...: answers on any port, for Cyclades' own client and tools.
  static func runClusterCommand(_ client: ClientConnection, _ arguments: borrowing Arguments)
    -> Bool
  {
    let request = arguments.dropFirst(1)
    guard let command = nestedCommand(request, of: client) else { return true }
    client.respond { reply in
      do throws(CommandError) {
        try cluster(client, request, &reply)
      } catch {
        reply.append(error, command, request)
      }
    }
    return true
  }
}

extension Info {
  private static let sentinelSections = ["Server", "Clients", "Stats", "CPU"]
  private static let clusterFields = ["node_id", "cluster_name", "shards", "shards_led", "quorum"]

  /// The sections that the port of a client shows.
  static func shown(_ sections: [Section], to client: ClientConnection) -> [Section] {
    if client.port == .sentinel {
      return sections.filter { sentinelSections.contains($0.name) }
        + [Section(name: "Sentinel", fields: SentinelView(client).infoFields)]
    }
    guard client.isStandalone else { return sections }
    return sections.map { section in
      var section = section
      section.fields.removeAll { clusterFields.contains($0.0) }
      return section
    }
  }
}
