import ArgumentParser
import CycladesStatus
import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Glibc

/// `cyclades nodes`: lists the nodes of a cluster and changes its membership.
package struct NodesCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "nodes",
    abstract:
      "List, add, drain, replace and remove nodes, and split shards.",
    discussion: """
      To add a node, start it with 'cyclades serve --id N --join HOST:PORT ...'. The cluster \
      moves shards to it automatically; 'add' shows which, and waits until they have moved. \
      'plan' shows pending moves, or previews those of a change.
      """,
    subcommands: [
      List.self, Plan.self, Add.self, Drain.self, Up.self, Weight.self, Replace.self, Remove.self,
      Split.self, Auto.self,
    ],
    defaultSubcommand: List.self)

  /// The node to connect to.
  struct Target: ParsableArguments {
    @Option(
      help: ArgumentHelp("The address of any node (plain or cluster port).", valueName: "host:port")
    )
    var connect: String

    @OptionGroup var secret: CommandSecret

    func address() throws -> SocketAddress {
      do {
        return try SocketAddress(parsing: connect)
      } catch {
        throw CommandFailure("--connect: \(error)")
      }
    }

    /// Returns the current status with the placement that these cluster map changes would produce.
    func plan(_ changes: [String]) async throws -> StatusReport {
      let words = ["CYCLADES", "NODES", "PLAN"] + changes
      return try StatusReport(json: await NodeRequest.send(words, to: address()))
    }

    /// Submits a change and waits until the contacted node has applied it.
    func change(
      _ words: [String], until isDone: (StatusReport) -> Bool
    ) async throws -> StatusReport {
      let address = try address()
      _ = try await NodeRequest.send(["CYCLADES", "NODES"] + words, to: address)
      var obstacle: String?
      for _ in 0..<100 {
        let report = try await retrying { try await StatusReport.fetch(from: address) }
        if isDone(report) { return report }
        obstacle = report.mapObstacle
        try await Task.sleep(for: .milliseconds(100))
      }
      throw CommandFailure(
        "the change was submitted, but \(connect) has not applied it after 10 s. It may still "
          + "take effect. "
          + (obstacle.map { "It is waiting for \($0)" } ?? "Check 'cyclades status'"))
    }
  }

  /// The nodes as a table.
  struct List: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the nodes.")
    @OptionGroup var target: Target
    @Flag(help: "Print the nodes as JSON.") var json = false

    /// One row of the table, as `--json` prints it.
    private struct Row: Encodable {
      var id: UInt32
      var zone: String
      var peerAddress: String
      var plainAddress: String?
      var weight: Double
      var holds: Int
      var wanted: Int
      var state: String
    }

    func run() async throws {
      let report = try await StatusReport.survey(from: target.address())
      let rows = Self.rows(report)
      if json {
        return print(try JSON.encode(rows))
      }
      var table = TextTable(
        ["NODE", "ZONE", "PEERS AT", "CLIENTS AT", "WEIGHT", "HOLDS", "WANTED", "STATE"],
        numeric: [4, 5, 6])
      for row in rows {
        table.append([
          "\(row.id)", row.zone.isEmpty ? "-" : row.zone, row.peerAddress, row.plainAddress ?? "-",
          "\(row.weight)", "\(row.holds)", "\(row.wanted)", row.state,
        ])
      }
      print(table.lines.joined(separator: "\n"))
    }

    private static func rows(_ report: StatusReport) -> [Row] {
      report.nodes.map { node in
        let holds = report.shards.count { $0.members.contains(node.id) }
        let wanted = report.shards.count { $0.planned?.contains(node.id) == true }
        let state =
          node.isDraining
          ? "draining"
          : node.isAway == true ? "given up" : node.isConnected ? "up" : "unreachable"
        return Row(
          id: node.id, zone: node.zone ?? "", peerAddress: node.peerAddress,
          plainAddress: node.plainAddress, weight: Double(node.weight) / 100, holds: holds,
          wanted: wanted, state: state)
      }
    }
  }

  /// Shows pending shard moves, or those that hypothetical changes would cause.
  struct Plan: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "plan",
      abstract: "Show pending shard moves, or preview those of a change.",
      discussion: """
        With --join, --drain or --weight, which can be repeated, shows the moves that these \
        changes would cause. Nothing is changed.
        """)
    @Option(help: ArgumentHelp("Preview adding this node.", valueName: "id[@zone]")) var join:
      [String] = []
    @Option(help: ArgumentHelp("Preview draining this node.", valueName: "id")) var drain:
      [UInt32] = []
    @Option(help: ArgumentHelp("Preview giving a node this weight.", valueName: "id:weight"))
    var weight: [String] = []
    @OptionGroup var target: Target

    /// The changes as lines of the cluster map.
    func changes() throws -> [String] {
      let joins = join.map { text in
        let parts = text.split(separator: "@", maxSplits: 1)
        // Where the node would listen does not matter.
        return (["join", parts.first ?? "", "?"] + parts.dropFirst()).joined(separator: " ")
      }
      let weights = try weight.map { text in
        let parts = text.split(separator: ":", maxSplits: 1)
        guard parts.count == 2, let weight = Double(parts[1]), (0...100).contains(weight) else {
          throw ValidationError(
            "--weight: '\(text)' is not valid. Use ID:WEIGHT with a weight from 0 to 100")
        }
        return "weight \(parts[0]) \(Int((weight * 100).rounded()))"
      }
      return joins + weights + drain.map { "drain \($0)" }
    }

    func run() async throws {
      let changes = try changes()
      let survey = try await StatusReport.survey(from: target.address())
      if changes.isEmpty { return print(Self.describe(survey)) }
      let report = try await target.plan(changes).placed(as: survey)
      if let problem = report.problem(emptying: drain) { throw CommandFailure(problem) }
      print(Self.describe(report))
      if let loss = report.loss(since: survey) { print("Warning: \(loss).") }
    }

    /// A table of the shards that have to move, and the number of replicas involved.
    static func describe(_ report: StatusReport) -> String {
      let moves = report.shards.filter { $0.planned != nil && $0.planned != $0.members }
      if moves.isEmpty { return "No shards need to move." }
      var table = TextTable(["SHARD", "SLOTS", "ON", "PLANNED"])
      for shard in moves {
        table.append([
          "\(shard.id)", "\(shard.firstSlot)-\(shard.lastSlot)",
          shard.members.map(String.init).joined(separator: " "),
          shard.planned!.map(String.init).joined(separator: " "),
        ])
      }
      let arriving = moves.reduce(0) { $0 + Set($1.planned!).subtracting($1.members).count }
      let all = report.shards.reduce(0) { $0 + ($1.planned ?? $1.members).count }
      return (table.lines + ["", "\(arriving) of \(all) replicas move."]).joined(separator: "\n")
    }
  }

  /// Moves all replicas off a node.
  struct Drain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "drain",
      abstract: "Move all replicas off a node, and wait until it is empty.",
      discussion: """
        Each shard has three replicas if there are enough nodes. In a cluster of three nodes, add \
        a node first: see 'cyclades nodes --help'.
        """)
    @Argument(help: "The node's ID.") var id: UInt32
    @OptionGroup var copies: ReplicaCountGuard
    @OptionGroup var target: Target

    func run() async throws {
      try await copies.check(
        .fetch(from: target.address()), target.plan(["drain \(id)"]), emptying: id)
      _ = try await target.change(["DRAIN", "\(id)"]) { report in
        report.nodes.contains { $0.id == id && $0.isDraining }
      }
      try await Self.wait(for: id, target)
    }

    /// The error for a node that appears empty when not all leaders confirm it.
    static func unconfirmedDrain(about id: UInt32) -> String {
      "cannot confirm that node \(id) is empty, because some shard leaders do not answer. Do "
        + "not stop it. Check 'cyclades status', and retry from a machine that can reach all nodes"
    }

    /// Waits until a node holds nothing, and shows how much is left.
    static func wait(for id: UInt32, _ target: Target) async throws {
      var report = try await StatusReport.survey(from: target.address())
      let terminal = Terminal()
      defer { terminal.clear() }
      var watcher = WaitWatcher(terminal)
      var (last, stillSince) = (-1, ContinuousClock.now)
      while true {
        let (shards, spares, votes) = report.held(by: id)
        let left = shards + spares + votes
        if left != last {
          terminal.status(
            "node \(id) holds \(shards) shards" + (spares > 0 ? " and \(spares) spare shards" : "")
              + (votes > 0 ? ", and votes on the cluster map" : ""))
          stillSince = .now
        }
        last = left
        if left == 0, report.isConfirmed == true { break }
        guard left > 0 || ContinuousClock.now - stillSince < .seconds(30) else {
          throw CommandFailure(Self.unconfirmedDrain(about: id))
        }
        guard report.nodes.first(where: { $0.id == id })?.isDraining != false else {
          throw CommandFailure("the drain of node \(id) was cancelled by 'cyclades nodes up'")
        }
        try watcher.check(report, failure: "node \(id) is not empty yet, and stays draining") {
          $0.members.contains(id)
        }
        try await Task.sleep(for: .milliseconds(300))
        report = try await retrying { try await StatusReport.survey(from: target.address()) }
      }
      // Suggest another node's address: this one may be stopped by then.
      terminal.line(
        "Node \(id) can be stopped and removed: cyclades nodes remove \(id) --connect "
          + (report.address(otherThan: id) ?? target.connect))
    }
  }

  /// Undoes a drain.
  struct Up: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "up",
      abstract: "Undo a drain, so that the node gets shards again.")
    @Argument(help: "The node's ID.") var id: UInt32
    @OptionGroup var target: Target

    func run() async throws {
      _ = try await target.change(["UP", "\(id)"]) { report in
        report.nodes.contains { $0.id == id && !$0.isDraining }
      }
      print("Node \(id) will get its share of the shards.")
    }
  }

  /// Changes a node's share.
  struct Weight: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "weight",
      abstract: "Set a node's relative share of the shards: 1 is the default, 0 is none.")
    @Argument(help: "The node's ID.") var id: UInt32
    @Argument(help: "The weight, from 0 to 100, with up to two decimals.") var weight: Double
    @OptionGroup var copies: ReplicaCountGuard
    @OptionGroup var target: Target

    func validate() throws {
      guard weight >= 0, weight <= 100 else {
        throw ValidationError("the weight must be from 0 to 100, not \(weight)")
      }
    }

    func run() async throws {
      let hundredths = UInt32((weight * 100).rounded())
      try await copies.check(
        .fetch(from: target.address()), target.plan(["weight \(id) \(hundredths)"]),
        emptying: hundredths == 0 ? id : nil)
      _ = try await target.change(["WEIGHT", "\(id)", "\(hundredths)"]) { report in
        report.nodes.contains { $0.id == id && $0.weight == hundredths }
      }
      print("Node \(id) has weight \(Double(hundredths) / 100).")
    }
  }

  /// Replaces one node with another.
  struct Replace: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "replace",
      abstract: "Replace a node: give its weight to another node, drain it, and wait.")
    @Argument(help: "The ID of the node to replace.") var id: UInt32
    @Option(
      help: ArgumentHelp(
        "The ID of the replacement, which must have joined already.", valueName: "id")) var by:
      UInt32
    @OptionGroup var copies: ReplicaCountGuard
    @OptionGroup var target: Target

    func run() async throws {
      try await copies.check(
        .fetch(from: target.address()), target.plan(["replace \(id) \(by)"]), emptying: id)
      _ = try await target.change(["REPLACE", "\(id)", "\(by)"]) { report in
        report.nodes.contains { $0.id == id && $0.isDraining }
      }
      try await Drain.wait(for: id, target)
    }
  }

  /// Removes a drained node from the cluster.
  struct Remove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "remove",
      abstract: "Remove a drained node from the cluster. It can join again as a new node.",
      discussion: """
        Stop the node's process before or after this. A removed node that keeps running still \
        forwards commands to the others, but no longer learns of changes to the cluster.
        """)
    @Argument(help: "The node's ID.") var id: UInt32
    @OptionGroup var target: Target

    func run() async throws {
      // Ask another node: this one may learn late that it is empty, and never that it was removed.
      var target = target
      let asked = try await StatusReport.fetch(from: target.address())
      if asked.node == id, let other = asked.address(otherThan: id) { target.connect = other }
      // A node's view of other nodes' replicas lags slightly, so retry.
      let deadline = ContinuousClock.now + .seconds(3)
      while true {
        let reports = [
          try await StatusReport.survey(from: target.address()),
          try await StatusReport.fetch(from: target.address()),
        ]
        let seemsEmpty = reports.allSatisfy { $0.held(by: id) == (0, 0, 0) }
        if seemsEmpty, reports[0].isConfirmed == true { break }
        guard ContinuousClock.now < deadline else {
          if seemsEmpty { throw CommandFailure(Drain.unconfirmedDrain(about: id)) }
          throw CommandFailure(
            "cannot remove node \(id): it still holds shards or votes on the cluster map. Run "
              + "'cyclades nodes drain \(id)' first")
        }
        try await Task.sleep(for: .milliseconds(200))
      }
      _ = try await target.change(["REMOVE", "\(id)"]) { report in
        !report.nodes.contains { $0.id == id }
      }
      print("Node \(id) was removed. If its process is still running, stop it now.")
    }
  }
}

extension StatusReport {
  /// The plain address of a connected node other than `id`.
  fileprivate func address(otherThan id: UInt32) -> String? {
    nodes.first { $0.id != id && $0.isConnected && $0.plainAddress != nil }?.plainAddress
  }
}
