// One of three nodes, for suite/backup_part.py: actor-backup ID FOLDER PORTS
//
// It answers each line of its input with a number:
//   fill COUNT     stores that many actors
//   write COUNT    begins to write to random ones, from 16 tasks
//   end            ends that, and gives the longest call in seconds
//   backup FOLDER  gives the size of the backup
import CycladesActors
import Foundation
import Logging

distributed actor Customer: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var address = ""
    var orders = 0
  }
  var state = State()

  distributed func order() {
    state.address = "\(key), 12 Harbour Street, 84600 Mykonos"
    state.orders += 1
  }
}

func nextLine() async -> String? {
  await withCheckedContinuation { caller in
    Thread.detachNewThread { caller.resume(returning: readLine()) }
  }
}

func fill(_ count: Int, in cluster: ActorCluster) async throws {
  let width = 512
  try await withThrowingDiscardingTaskGroup { group in
    for first in 0..<width {
      group.addTask {
        for key in stride(from: first, to: count, by: width) {
          try await cluster.actor(Customer.self, "\(key)").order()
        }
      }
    }
  }
}

func longestWrite(among count: Int, in cluster: ActorCluster) async throws -> Duration {
  var longest = Duration.zero
  while !Task.isCancelled {
    let start = ContinuousClock.now
    do { try await cluster.actor(Customer.self, "\(Int.random(in: 0..<count))").order() } catch {
      if !Task.isCancelled { throw error }
    }
    longest = max(longest, .now - start)
  }
  return longest
}

let words = CommandLine.arguments
let addresses = words[3].split(separator: ",").map { "127.0.0.1:\($0)" }
var configuration = ReplicatedConfiguration(
  cluster: "backup", node: NodeID(UInt32(words[1])!),
  peers: Dictionary(uniqueKeysWithValues: zip([1, 2, 3], addresses)), directory: words[2])
configuration.logger.logLevel = .error
let cluster = try await ActorCluster.start(configuration, actors: [Customer.self])
var writers: [Task<Duration, any Error>] = []
while let line = await nextLine() {
  let argument = String(line.drop { $0 != " " }.dropFirst())
  var answer = 0.0
  switch line.prefix(while: { $0 != " " }) {
  case "fill": try await fill(Int(argument)!, in: cluster)
  case "write":
    writers = (0..<16).map { _ in
      Task.detached { [cluster] in try await longestWrite(among: Int(argument)!, in: cluster) }
    }
  case "end":
    for writer in writers { writer.cancel() }
    for writer in writers { answer = max(answer, try await writer.value / .seconds(1)) }
  default:
    let (sizes, size) = AsyncStream<Int>.makeStream(bufferingPolicy: .bufferingNewest(1))
    try await cluster.backUp(to: argument) { size.yield($0.byteCount) }
    answer = Double(await sizes.first { _ in true } ?? 0)
  }
  FileHandle.standardOutput.write(Data("\(answer)\n".utf8))
}
