/// A reproducible run: its seed, its scenario, and the faults that it skips.
///
/// Its text form is what `cyclades-checks simulate --shrink` writes and `--replay` reads:
///
/// ```
/// seed 202
/// scenario reads
/// operations 40
/// without 1 2 3 7
/// ```
///
/// A run whose clients never pause has one more line, `steady`.
package struct Schedule: Sendable, Hashable, CustomStringConvertible {
  /// The seed.
  package var seed: UInt64
  /// The scenario, which selects the kinds of faults.
  package var scenario: Scenario
  /// How many operations the clients begin at most.
  package var operations: Int
  /// The numbers of the skipped faults, counted from 1 in order of occurrence.
  package var skipped: Set<Int>
  /// Whether clients never pause.
  package var isSteady: Bool

  /// Makes the schedule of a whole run.
  package init(seed: UInt64, options: SimulationOptions) {
    self.seed = seed
    scenario = options.scenario
    operations = options.operations
    skipped = options.skippedFaults
    isSteady = options.isSteady
  }

  /// Parses the text form of a schedule; nil if it is malformed.
  package init?(_ text: String) {
    var lines: [String: [Substring]] = [:]
    for line in text.split(separator: "\n") {
      let words = line.split(separator: " ")
      guard let name = words.first, lines[String(name)] == nil else { return nil }
      lines[String(name)] = Array(words.dropFirst())
    }
    isSteady = lines.removeValue(forKey: "steady") != nil
    guard lines.count == 4,
      let seed = lines["seed"]?.first.flatMap({ UInt64($0) }),
      let scenario = lines["scenario"]?.first.flatMap({ Scenario(rawValue: String($0)) }),
      let operations = lines["operations"]?.first.flatMap({ Int($0) }), operations >= 0,
      let skipped = lines["without"]?.map({ Int($0) }), !skipped.contains(nil)
    else { return nil }
    self.seed = seed
    self.scenario = scenario
    self.operations = operations
    self.skipped = Set(skipped.compactMap { $0 })
  }

  /// The text of the schedule.
  package var description: String {
    let faults = skipped.sorted().map { " \($0)" }.joined()
    return
      "seed \(seed)\nscenario \(scenario.rawValue)\noperations \(operations)\nwithout\(faults)\n"
      + (isSteady ? "steady\n" : "")
  }

  /// The simulation that the schedule describes.
  package func simulation(_ options: SimulationOptions = SimulationOptions()) -> GroupSimulation {
    var options = options
    options.scenario = scenario
    options.operations = operations
    options.skippedFaults = skipped
    options.isSteady = isSteady
    return GroupSimulation(seed: seed, options: options)
  }
}

extension GroupSimulation {
  /// Shrinks a failing run by removing everything that it does not need in order to fail the same
  /// way.
  ///
  /// Faults are removed in halves, then quarters, and so on down to single faults. The number of
  /// operations is then halved while the run still fails. Returns nil if the run does not fail.
  package func shrink() -> (schedule: Schedule, report: SimulationReport)? {
    var schedule = Schedule(seed: seed, options: options)
    let first = schedule.simulation(options).run()
    guard let kind = first.failure?.kind else { return nil }
    var best = first
    func fails(_ candidate: Schedule) -> Bool {
      let report = candidate.simulation(options).run()
      guard report.failure?.kind == kind else { return false }
      schedule = candidate
      best = report
      return true
    }
    var chunk = max(1, first.statistics.faults)
    while true {
      let present = (1...max(1, first.statistics.faults)).filter { !schedule.skipped.contains($0) }
      for start in stride(from: 0, to: present.count, by: chunk) {
        var candidate = schedule
        candidate.skipped.formUnion(present[start..<min(start + chunk, present.count)])
        _ = fails(candidate)
      }
      if chunk == 1 { break }
      chunk /= 2
    }
    while schedule.operations > 1 {
      var candidate = schedule
      candidate.operations /= 2
      if !fails(candidate) { break }
    }
    return (schedule, best)
  }
}
