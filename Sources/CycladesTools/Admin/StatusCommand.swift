import ArgumentParser
import CycladesReplication
import CycladesStatus
import CycladesTransport
import Glibc

/// `cyclades status`: the state of a cluster, as its nodes see it.
package struct StatusCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status",
    abstract: "Show the nodes and shards of a running cluster.",
    discussion: """
      Connects to one node, discovers the others through it, and queries them too. LAG is the \
      number of log entries by which the slowest reachable replica trails its leader.
      """)

  @Option(
    help: ArgumentHelp("The address of any node (plain or cluster port).", valueName: "host:port"))
  var connect: String

  @OptionGroup var app: AppConnection

  @Flag(help: "Print the contacted node's report as one line of JSON.")
  var json = false

  @Flag(help: "Refresh every second until Ctrl-C.")
  var watch = false

  @Flag(
    help: "Health check: print one line, and exit with 1 unless every shard has a leader.")
  var check = false

  @Flag(
    help: """
      With --check, also exit with 1 if the cluster is degraded, such as when a node is \
      unreachable or cannot vote yet. Use this between the steps of a rolling restart.
      """)
  var allNodes = false

  func validate() throws {
    guard check || !allNodes else { throw ValidationError("--all-nodes requires --check") }
    guard !check || !json && !watch else {
      throw ValidationError("--check cannot be combined with --json or --watch")
    }
  }

  func run() async throws {
    if let link = try await app.open(connect) { return try await print { try await show(link) } }
    let address: SocketAddress
    do {
      address = try SocketAddress(parsing: connect)
    } catch {
      throw CommandFailure("--connect: \(error)")
    }
    try await print { try await show(address) }
  }

  private func print(_ show: () async throws -> String) async throws {
    let clears = watch && !json && isatty(STDOUT_FILENO) == 1
    var text = try await show()
    while true {
      writeAll((clears ? "\u{1B}[H\u{1B}[J" : "") + text + "\n", to: STDOUT_FILENO)
      guard watch else { return }
      try await Task.sleep(for: .seconds(1))
      text = try await retrying(show)
    }
  }

  private func show(_ link: ClientLink) async throws -> String {
    let report: AppReport
    do {
      report = try await link.report()
    } catch {
      // The link reconnects, so a watch outlasts the restart of its node.
      guard watch, !json, error.code == .notDone else { throw CommandFailure(error.message) }
      return error.message
    }
    if check { return try report.health(ofAllNodes: allNodes) }
    return json ? try report.status.jsonLine() : report.status.text
  }

  private func show(_ address: SocketAddress) async throws -> String {
    if check { return try await StatusReport.survey(from: address).health(ofAllNodes: allNodes) }
    var report = try await StatusReport.fetch(from: address)
    guard json else { return ClusterView(asked: report, others: await report.others()).text }
    // Only its replicas know what a shard waits for.
    if report.shards.contains(where: { $0.role == "none" }) {
      report.waits = ClusterView(asked: report, others: await report.others()).waits
    }
    return String(decoding: report.json(), as: UTF8.self)
  }
}

extension StatusReport {
  /// The line that `cyclades status --check` prints. Degradations that the cluster tolerates are
  /// listed, but fail only with `ofAllNodes`.
  ///
  /// - Throws: `CommandFailure` that names the shards without a leader, or the degradations.
  func health(ofAllNodes: Bool = false) throws -> String {
    if let outage { throw CommandFailure(outage) }
    let missing = degradations
    let text = (["all \(shards.count) shards have leaders"] + missing + clockRemarks)
      .joined(separator: "; ")
    guard missing.isEmpty || !ofAllNodes else { throw CommandFailure(text) }
    return text
  }

  /// Clock warnings. They never fail the check: they are no reason to delay a restart, and may
  /// persist for long.
  private var clockRemarks: [String] {
    let wrong = nodes.compactMap { node in
      node.clockError.map { "node \(node.id) by \($0) s" }
    }
    let ahead = shards.compactMap(\.secondsAhead).max()
    return [
      wrong.isEmpty ? nil : "wrong clock: \(wrong.joined(separator: ", "))",
      ahead.map { "the log's time is ahead by up to \($0) s" },
    ].compactMap { $0 }
  }
}

extension StatusReport.Shard {
  /// What is happening to the shard and why, if anything is.
  fileprivate var change: String? {
    let nodes = (planned ?? []).map(String.init).joined(separator: ",")
    let what =
      splitsInto.map { "splitting into shard \($0)" } ?? mergesInto.map {
        "merging into shard \($0)"
      } ?? "moving to nodes \(nodes)"
    return explanation.map { "shard \(id) is \(what): \($0)" }
  }

  var memberText: String { memberList(members, learners: learners ?? []) }
}

/// The voters, followed by the learners that are still catching up.
func memberList(_ members: [UInt32], learners: [UInt32]) -> String {
  func list(_ nodes: [UInt32]) -> String { nodes.map(String.init).joined(separator: ",") }
  return list(members.filter { !learners.contains($0) })
    + (learners.isEmpty ? "" : " (\(list(learners)) joining)")
}

/// Merges the status reports of several nodes into one view of the cluster.
struct ClusterView {
  let asked: StatusReport
  let others: [StatusReport]

  private var reports: [UInt32: StatusReport] {
    Dictionary(([asked] + others).map { ($0.node, $0) }) { first, _ in first }
  }

  var waits: [Wait]? {
    var report = asked
    report.correct(by: [asked] + others)
    return report.waits
  }

  /// The tables that `cyclades status` prints.
  var text: String {
    let shards = asked.shards.map(merged)
    let led = shards.filter { $0.leader != nil }.count
    let keys = shards.reduce(0) { $0 + $1.keys }
    let head =
      "cluster \(asked.cluster): \(asked.nodes.count) nodes, \(led) of \(shards.count) shards led, "
      + "\(keys.grouped) keys" + (isMapLed ? "" : "; the cluster map has no leader")
      + (asked.hasAutomaticShards == true ? "; automatic shards" : "") + versionRemark
    let shortage = asked.hasLostNodes ? asked.replicaShortage : nil
    let changes =
      shards.compactMap(\.change) + (waits ?? []).map(\.text) + [shortage].compactMap(\.self)
    return
      ([head, ""] + nodeTable(shards).lines + [""] + shardTable(shards).lines
      + (changes.isEmpty ? [] : [""] + changes))
      .joined(separator: "\n")
  }

  /// The cluster version, and the nodes that hold back its upgrade.
  private var versionRemark: String {
    let reports = [asked] + others
    guard let version = reports.compactMap(\.clusterVersion).max() else { return "" }
    let nodes = reports.flatMap(\.nodes)
    let highest = nodes.compactMap(\.supportedVersion).max() ?? version
    let upgraded = Set(nodes.filter { $0.supportedVersion == highest }.map(\.id))
    let behind = asked.nodes.filter { !upgraded.contains($0.id) }.map { String($0.id) }
    guard highest > version, !behind.isEmpty else { return "; cluster version \(version)" }
    return "; cluster version \(version), until node \(behind.joined(separator: ", ")) "
      + "\(behind.count == 1 ? "supports" : "support") \(highest)"
  }

  private var isMapLed: Bool {
    let leaders = ([asked] + others).compactMap(\.mapLeader)
    return leaders.isEmpty || leaders.contains { $0 != 0 }
  }

  private func nodeTable(_ shards: [StatusReport.Shard]) -> TextTable {
    var table = TextTable(
      ["NODE", "STATE", "LEADS", "PLAIN", "CLUSTER", "PEER", "CLIENTS", "LOG", "UPTIME"],
      numeric: [2, 6, 7, 8])
    let reports = reports
    for node in asked.nodes {
      let report = reports[node.id]
      let disk = node.isDiskFull == true ? "full" : node.diskFault
      let state =
        report == nil
        ? node.isConnected ? "no answer" : "down"
        : disk.map { "disk \($0)" } ?? (node.clockError == nil ? "up" : "wrong clock")
      table.append([
        String(node.id), state, String(shards.filter { $0.leader == node.id }.count),
        node.plainAddress ?? "-", node.clusterAddress ?? "-", node.peerAddress,
        report.map { String($0.clients) } ?? "-",
        report.map { "\(decimal(Double($0.log.bytes) / 1_048_576, places: 1)) MB" } ?? "-",
        report.map { "\($0.uptimeSeconds) s" } ?? "-",
      ])
    }
    return table
  }

  private func shardTable(_ shards: [StatusReport.Shard]) -> TextTable {
    var table = TextTable(
      ["SHARD", "SLOTS", "LEADER", "MEMBERS", "BALLOT", "COMMIT", "APPLIED", "LAG", "KEYS"],
      numeric: [0, 5, 6, 7, 8])
    for shard in shards {
      table.append([
        String(shard.id),
        "\(shard.firstSlot)-\(shard.lastSlot)"
          + (shard.splitsAt.map { ", from \($0) to shard \(shard.splitsInto ?? 0)" } ?? ""),
        shard.leader.map(String.init) ?? "none",
        shard.memberText, shard.ballot, String(shard.commit), String(shard.applied),
        String(shard.lag), String(shard.keys),
      ])
    }
    return table
  }

  /// A shard as its leader sees it, with the lag of the slowest replica.
  private func merged(_ seen: StatusReport.Shard) -> StatusReport.Shard {
    let views = ([asked] + others).views(of: seen.id)
    var shard = views.last ?? seen
    // A node that does not hold a shard can only guess its leader.
    if views.isEmpty { shard.leader = nil }
    let slowest = views.map(\.applied).min() ?? shard.applied
    shard.lag = shard.commit > slowest ? shard.commit - slowest : 0
    return shard
  }
}
