// One of three replicas of a large state. Users.swift lists the lines that it answers.
//
//   large-state dictionary|tree ID FOLDER PEER-PORTS

import CycladesReplicated
import Glibc
import Logging

/// Answers each line of the input, until it ends.
@MainActor func answerLines(_ answer: (_ verb: String, _ count: Int) async throws -> Any)
  async rethrows
{
  while let words = readLine()?.split(separator: " ") {
    print(try await answer(String(words[0]), Int(words.last!) ?? 0))
    fflush(nil)
  }
}

let arguments = CommandLine.arguments
guard arguments.count == 5, let id = UInt32(arguments[2]) else {
  print("usage: large-state dictionary|tree ID FOLDER PEER-PORTS")
  exit(64)
}
let peers = zip(1..., arguments[4].split(separator: ",")).map { (NodeID($0), "127.0.0.1:\($1)") }
var configuration = ReplicatedConfiguration(
  cluster: "bench", node: NodeID(id), peers: .init(uniqueKeysWithValues: peers),
  directory: arguments[3])
configuration.logger = Logger(label: "large-state", factory: StreamLogHandler.standardError(label:))
configuration.logger.logLevel = .warning
if arguments[1] == "tree" {
  try await Users<TreeDictionary<String, User>>.serve(configuration)
} else {
  try await Users<[String: User]>.serve(configuration)
}
