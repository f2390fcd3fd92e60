import CycladesReplicated
import Foundation
import Testing

/// It is enough that this compiles: an ambiguous or hidden name would be an error.
@Test func oneImportBesideFoundationLeavesOtherNamesAlone() {
  let slice: Slice<[Int]> = Slice(base: [1, 2, 3], bounds: 1..<3)
  let progress: Progress = Progress(totalUnitCount: 2)
  let timer: Timer? = nil
  let member: Member = Member(node: 1)
  var configuration = ReplicatedConfiguration(
    cluster: "test", node: member.node, peers: [1: "localhost:1"], directory: "data")
  configuration.logger = Logger(label: "app")
  configuration.logger.logLevel = .warning
  configuration.tls = TLS?.none
  #expect(slice.count == Int(progress.totalUnitCount) && timer?.isValid == nil)
  #expect("\(Timer.self) \(String(reflecting: Progress.self))" == "Timer Foundation.Progress")
}

private struct Member {
  var node: NodeID
}
