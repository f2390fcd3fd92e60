import CycladesStore
import ArgumentParser
import CycladesStatus

extension NodesCommand {
  /// Switches automatic shards on or off.
  struct Auto: AsyncParsableCommand {
    enum State: String, CaseIterable, ExpressibleByArgument { case on, off }

    static let configuration = CommandConfiguration(
      abstract: "Switch automatic splits and merges of shards on or off.",
      discussion: "A node that starts with '--shards auto' switches them on again.")
    @Argument(help: "The new state.") var state = State.on
    @OptionGroup var target: Target

    func run() async throws {
      _ = try await target.change(["AUTO", state.rawValue]) {
        ($0.hasAutomaticShards ?? false) == (state == .on)
      }
      print("Automatic shards are \(state).")
    }
  }

  /// Splits a shard in two.
  struct Split: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "split",
      abstract: "Move half of a shard's hash slots to a new shard, and wait until it is done.",
      discussion: """
        The cluster keeps serving. Commands for the slots that move pause for a few milliseconds \
        at the end. Unless shards are automatic, each split uses one spare shard: see \
        --spare-shards in 'cyclades serve --help'.

        --cancel aborts a split until the new shard owns the slots. With more than one shard, \
        scripts on keys of both halves are slower, unless those match --keep-together.
        """)
    @Argument(help: "The shard's ID, as shown by 'cyclades status'.") var shard: UInt32
    @Flag(help: "Cancel the shard's split in progress.")
    var cancel = false
    @OptionGroup var target: Target

    /// Copying half of a large shard takes a while.
    private static let timeoutSeconds = 600.0

    func run() async throws {
      let time = Stopwatch()
      let first = try await StatusReport.fetch(from: target.address())
      guard let before = first.shards.first(where: { $0.id == shard }) else {
        throw CommandFailure("there is no shard \(shard). Run 'cyclades status' to list the shards")
      }
      let report = try await ask(before, time)
      guard let new = report.shards.first(where: { $0.lastSlot == before.lastSlot }) else {
        throw CommandFailure(
          "shard \(shard) was split again in the meantime. Check 'cyclades status'")
      }
      let slots = "slots \(new.firstSlot) to \(new.lastSlot)"
      switch (cancel, new.id == shard) {
      case (false, false): print("Shard \(new.id) has \(slots). The split took \(time.text).")
      case (true, true): print("Shard \(shard) keeps \(slots).")
      case (false, true):
        throw CommandFailure("the split was cancelled: shard \(shard) keeps \(slots)")
      case (true, false):
        throw CommandFailure("too late to cancel the split: shard \(new.id) already has \(slots)")
      }
    }

    /// Requests or cancels the split; returns the status once the split has finished or was
    /// cancelled.
    private func ask(_ before: StatusReport.Shard, _ time: Stopwatch) async throws -> StatusReport {
      var report = try await target.change([cancel ? "CANCEL" : "SPLIT", "\(shard)"]) { report in
        cancel
          || report.shards.contains {
            $0.id == shard && ($0.splitsAt != nil || $0.lastSlot != before.lastSlot)
          }
      }
      var watcher = WaitWatcher(Terminal())
      while report.shards.contains(where: {
        $0.id == shard && $0.splitsAt != nil && $0.lastSlot == before.lastSlot
      }) {
        guard time.seconds < Self.timeoutSeconds else {
          throw CommandFailure(
            "the split of shard \(shard) has not finished after \(time.text), and continues. "
              + "Check 'cyclades status' and the log of the shard's leader")
        }
        try watcher.check(
          report, failure: "the split has not finished, and stays requested", of: "split"
        ) {
          $0.id == shard
        }
        try await Task.sleep(for: .milliseconds(100))
        report = try await retrying { try await StatusReport.fetch(from: target.address()) }
      }
      return report
    }
  }
}
