import CycladesStatus
import CycladesSupport
import FoundationEssentials

extension AppReport {
  /// Like `StatusReport.health`. A node that is silent or not ready also degrades the cluster.
  func health(ofAllNodes: Bool) throws -> String {
    let line = try groups.health(ofAllNodes: ofAllNodes)
    let unready = status.nodes.filter { $0.state == "silent" || $0.figures?.isReady == false }
    if unready.isEmpty { return line }
    let text = line + "; not ready: node " + unready.map { String($0.id) }.joined(separator: ", ")
    if ofAllNodes { throw CommandFailure(text) }
    return text
  }
}

extension AppStatus {
  func jsonLine() throws -> String {
    return try JSON.encode(self).escapingControls
  }

  /// The tables that `cyclades status --app` prints.
  var text: String {
    let led = shards.count { $0.leader != nil }
    let head =
      "app \(cluster.escapingControls): \(nodes.count) node\(nodes.count == 1 ? "" : "s"), "
      + "\(led) of \(shards.count) shards led"
      + (appVersion.map { "; app version \($0)" } ?? "")
    // The blocked waits are among the problems.
    let remarks =
      problems.map { "\($0.severity): \($0.text)" } + waits.filter { !$0.isBlocked }.map(\.text)
    let sections = [[head], nodeTable, shardTable] + (actors?.sections ?? []) + [remarks]
    return sections.filter { !$0.isEmpty }.joined(separator: [""]).joined(separator: "\n")
  }

  private var nodeTable: [String] {
    let headings = [
      "NODE", "STATE", "READY", "PEER", "ZONE", "VERSION", "LEADS", "LAG", "STORED", "LIMIT", "LOG",
      "UPTIME",
    ]
    return TextTable.lines(headings, numeric: Set(5...11), nodes) { node in
      let own = node.figures
      let cells: [String?] = [
        "\(node.id)", node.state, own.map { $0.isReady ? "yes" : "no" }, node.address,
        node.zone.isEmpty ? nil : node.zone, node.appVersion?.description,
        shards.count { $0.leader == node.id }.description, own?.lag.description,
        own?.storedBytes?.megabytes, own?.storedBytesMax?.megabytes,
        own?.logBytes.megabytes, own.map { "\($0.uptimeSeconds) s" },
      ]
      return cells.map { $0 ?? "-" }
    }
  }

  /// A line for each group. If each has one shard, that names it.
  private var shardTable: [String] {
    let groups = Dictionary(grouping: shards) { $0.group ?? $0.id }.sorted { $0.key < $1.key }
    let isShared = groups.count < shards.count
    let headings = [isShared ? "GROUP" : "SHARD", "LEADER", "MEMBERS", "COMMIT", "LAG"]
    return TextTable.lines(headings + (isShared ? ["SHARDS"] : []), numeric: [0, 3, 4], groups) {
      id, own in
      let cells = [
        "\(id)", own[0].leader?.description ?? "none",
        memberList(own[0].members, learners: own[0].learners),
        "\(own[0].commit)", "\(own[0].lag)",
      ]
      // They are evenly spaced.
      let ids = own.map { "\($0.id)" }
      let list = ids.count > 4 ? ids.prefix(2) + ["...", ids.last!] : ids
      return cells + (isShared ? [list.joined(separator: ",")] : [])
    }
  }
}

extension AppStatus.Actors {
  fileprivate var sections: [[String]] {
    let summary =
      "\(storedBytes.megabytes) stored; messages: \(waitingMessages.grouped) waiting, "
      + "\(outgoingMessages.grouped) outgoing, \(setAsideCount.grouped) set aside"
    let placement = storage.map {
      "memory: \($0.activeBytes.megabytes) active, \($0.bufferBytes.megabytes) buffered, "
        + "\($0.indexBytes.megabytes) of indexes; disk: \($0.diskBytes.megabytes) in "
        + "\($0.runCount.grouped) runs, \($0.coldReads.grouped) cold reads, \($0.merges.grouped) merges"
    }
    let isCounted = releaseCheck?.uncheckedShards == 0
    let counts = countByType.sorted { $0.key < $1.key }
    let types = TextTable.lines(["TYPE", "ACTORS", "OUTDATED"], numeric: [1, 2], counts) {
      let outdated = releaseCheck?.outdatedByType?[$0.key] ?? 0
      return [
        $0.key, $0.value.grouped,
        isCounted ? outdated.grouped : releaseCheck == nil ? "-" : "counting",
      ]
    }
    let setAside = TextTable.lines(
      ["SET ASIDE", "ACTOR", "METHOD", "REASON"], numeric: [], setAside
    ) {
      [$0.id, name($0.type, $0.key), $0.method, $0.reason]
    }
    return [
      [summary, placement].compactMap(\.self), types, lines("DEEPEST", deepestMailboxes),
      lines("OLDEST", oldestMailboxes),
      setAside,
    ]
  }

  private func lines(_ order: String, _ mailboxes: [AppStatus.Mailbox]) -> [String] {
    TextTable.lines(["\(order) MAILBOXES", "DEPTH", "AGE", "METHOD"], numeric: [1, 2], mailboxes) {
      let age = $0.ageMilliseconds.map { "\(decimal(Double($0) / 1000, places: 1)) s" }
      return [
        name($0.type, $0.key), $0.depth.grouped, age ?? "-",
        $0.method + ($0.isFailing ? ", failing" : ""),
      ]
    }
  }

  private func name(_ type: String, _ key: String) -> String {
    "\(type)(\(String(key.prefix(64)).debugDescription)\(key.count > 64 ? "..." : ""))"
  }
}

extension Int {
  fileprivate var megabytes: String { "\(decimal(Double(self) / 1_048_576, places: 1)) MB" }
}
