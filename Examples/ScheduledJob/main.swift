import CycladesReplicated

/// Grants each second to one claim, so that a new leader does not repeat a run.
struct Schedule: ReplicatedState, Codable {
  enum Command: Codable { case claim }
  var last: UInt64 = 0
  mutating func apply(_ command: Command, _ context: ApplyContext) -> UInt64? {
    defer { last = context.time / 1000 }
    return context.time / 1000 > last ? context.time / 1000 : nil
  }
}

// Run three instances, with the arguments 1, 2 and 3.
let node = NodeID(CommandLine.arguments.last.flatMap { UInt32($0) } ?? 1)
let configuration = ReplicatedConfiguration(
  cluster: "job", node: node,
  peers: [1: "localhost:17311", 2: "localhost:17312", 3: "localhost:17313"],
  directory: "job-\(node)")
let schedule = try await Replicated.start(Schedule(), configuration)
try await schedule.whileLeading { token in
  while true {
    if let second = try? await schedule.propose(.claim) { print("job \(second), token \(token)") }
    try await Task.sleep(for: .milliseconds(250))
  }
}
