import ArgumentParser
import CycladesServer

extension NodesCommand {
  /// Splits a shard in two.
  struct Split: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Give half of a shard's slots to a new shard, and wait until it has them.",
      discussion: """
        Commands go on meanwhile; those for the slots that move are held for some milliseconds at the \
        end. Each split takes a spare shard, of which the cluster was made with some: see 'serve'.

        Until the new shard has the slots, --cancel takes the split back; from then on it cannot be undone. With \
        more than one shard, transactions, scripts and other commands on several keys fail unless these have the \
        same {tag}.
        """)
    @Argument(help: "The shard's number, as 'cyclades status' shows it.") var shard: UInt32
    @Flag(help: "Keys that are used together have the same {tag}: needed to split the only shard.")
    var taggedKeys = false
    @Flag(help: "Take back the shard's split that is under way.")
    var cancel = false
    @OptionGroup var target: Target

    /// Copying half of a large shard takes a while.
    private static let timeoutSeconds = 600.0

    func run() async throws {
      let time = Stopwatch()
      let first = try await StatusReport.fetch(from: target.address())
      guard let before = first.shards.first(where: { $0.id == shard }) else {
        throw CommandFailure("there is no shard \(shard): look at 'cyclades status'")
      }
      guard cancel || taggedKeys || first.shards.count > 1 else {
        throw CommandFailure(
          "shard \(shard) is the only one, and a split cannot be undone: from then on commands on several "
            + "keys fail unless these have the same {tag}. If yours have, say --tagged-keys")
      }
      let report = try await ask(before, time)
      guard let new = report.shards.first(where: { $0.lastSlot == before.lastSlot }) else {
        throw CommandFailure("shard \(shard) was split again meanwhile: look at 'cyclades status'")
      }
      let slots = "slots \(new.firstSlot) to \(new.lastSlot)"
      switch (cancel, new.id == shard) {
      case (false, false): print("Shard \(new.id) has \(slots), after \(time.text).")
      case (true, true): print("Shard \(shard) keeps \(slots).")
      case (false, true):
        throw CommandFailure("the split was cancelled: shard \(shard) keeps \(slots)")
      case (true, false): throw CommandFailure("it is too late: shard \(new.id) has \(slots)")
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
      while report.shards.contains(where: {
        $0.id == shard && $0.splitsAt != nil && $0.lastSlot == before.lastSlot
      }) {
        guard time.seconds < Self.timeoutSeconds else {
          throw CommandFailure(
            "shard \(shard) is still being split, after \(time.text): that goes on when most of its nodes can "
              + "be reached; look at 'cyclades status'")
        }
        try await Task.sleep(for: .milliseconds(100))
        report = try await retrying { try await StatusReport.fetch(from: target.address()) }
      }
      return report
    }
  }
}
