import ArgumentParser
import CycladesStatus
import Glibc

extension NodesCommand {
  /// Shows the plan for a new node and waits until the node has its shards.
  struct Add: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "add",
      abstract: "Show which shards a new node will get, and wait until it has them.",
      discussion: """
        This command only watches; interrupting it changes nothing. Start the node on its own \
        machine, before or after: cyclades serve --id N --join HOST:PORT ...
        """)
    @Argument(help: "The new node's ID.") var id: UInt32
    @Option(help: "The zone the node will be started with, used to compute the plan.") var zone:
      String?
    @OptionGroup var target: Target

    func run() async throws {
      let terminal = Terminal()
      defer { terminal.clear() }
      var report = try await survey()
      if let node = report.nodes.first(where: { $0.id == id }) {
        guard !node.isDraining else {
          throw CommandFailure(
            "node \(id) is already a member, but drained. To give it shards again, run "
              + "'cyclades nodes up \(id)'")
        }
        terminal.line(Plan.describe(report))
      } else {
        let join = "join \(id) ?" + (zone.map { " \($0)" } ?? "")
        terminal.line(Plan.describe(try await target.plan([join]).placed(as: report)))
        terminal.line("Node \(id) has not joined yet. If it is already starting, just wait.")
        terminal.line(
          "Start it on its machine: cyclades serve --id \(id) --join \(target.connect)"
            + (zone.map { " --zone \($0)" } ?? "")
            + " --listen HOST:PORT --plain HOST:PORT --peer-listen HOST:PORT --data FOLDER")
      }
      var watcher = WaitWatcher(terminal)
      var seenAt = ContinuousClock.now
      while let remainingWork = Self.remainingWork(of: id, in: report) {
        try watcher.check(report, failure: "node \(id) does not have its share yet") {
          $0.planned?.contains(id) == true
        }
        if report.nodes.first(where: { $0.id == id })?.isConnected != false { seenAt = .now }
        guard ContinuousClock.now - seenAt < WaitWatcher.blockedMax else {
          throw CommandFailure("node \(id) is a member, but unreachable. Start it, or drain it")
        }
        terminal.progress(remainingWork.done, remainingWork.text)
        try await Task.sleep(for: .milliseconds(300))
        report = try await survey()
      }
      let held = report.shards.count { $0.members.contains(id) }
      terminal.line("Node \(id) has its share: \(held) of \(report.shards.count) shards.")
      if let shortage = report.replicaShortage { terminal.line("Warning: \(shortage).") }
    }

    private func survey() async throws -> StatusReport {
      let address = try target.address()
      return try await retrying { try await StatusReport.survey(from: address) }
    }

    /// A node's progress towards its share, as a fraction and a description; `nil` when it has all
    /// of it.
    private static func remainingWork(of id: UInt32, in report: StatusReport) -> (
      done: Double?, text: String
    )? {
      guard let node = report.nodes.first(where: { $0.id == id }) else {
        return (nil, "waiting for \(report.mapObstacle ?? "node \(id) to be started")")
      }
      guard node.isConnected, node.isAway != true else {
        return (nil, "node \(id) is unreachable")
      }
      let share = report.shards.filter { $0.planned?.contains(id) == true }
      let down = Set(report.nodes.filter { !$0.isConnected }.map(\.id))
      let held = share.count { shard in
        // The rest of a move may have to wait for a node that is down.
        shard.members == shard.planned && shard.learners == nil
          || shard.members.contains(id) && !down.isDisjoint(with: shard.planned ?? [])
      }
      if held == share.count, !report.voteless.contains(id) { return nil }
      return (
        Double(held) / Double(max(share.count, 1)),
        "node \(id) has \(held) of its \(share.count) shards"
      )
    }
  }
}

extension StatusReport {
  /// Combines this plan with the current members of each shard from `survey`.
  func placed(as survey: StatusReport) -> StatusReport {
    var report = self
    for (index, shard) in zip(shards.indices, survey.shards) {
      report.shards[index].members = shard.members
    }
    return report
  }
}
