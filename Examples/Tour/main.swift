// Tour [--port NUMBER] [FILE...]: shows the four systems of Cyclades, and checks their results.
// Each stop has a file in this folder. `make tour` builds and runs it.
import Foundation
import Logging

LoggingSystem.bootstrap { label in
  var handler = StreamLogHandler.standardError(label: label)
  handler.logLevel = .error
  return handler
}

do {
  // The bank's nodes are further processes of this program.
  if CommandLine.arguments.dropFirst() == ["--bank-node"] { try await runBankNode() }

  let options = try Options(CommandLine.arguments.dropFirst())
  let ports = try await freePorts(count: 4, from: options.port)
  let workspace = try Workspace()
  defer { workspace.remove() }

  say("1. Storage: keys on a consistent-hash ring (Examples/Tour/Ring.swift)")
  try placeKeys()
  say("\n2. Communication: bytes over TCP (Examples/Tour/Echo.swift)")
  try await exchangeBytes(port: ports[0])
  say("\n3. Consistency: actors on three processes, by Paxos (Examples/Tour/Bank.swift)")
  try await moveMoney(ports: ports[1...], in: workspace)
  say("\n4. Computing: a MapReduce job (Examples/Tour/Words.swift)")
  try countWords(of: options.files, in: workspace)
  say("\nAll four checks passed. To write an app of your own, follow docs/apps/tutorial.md.")
  say("The tour is a debug build: `make demo` shows the speed.")
} catch {
  say("error: \(error)", to: .standardError)
  exit(1)
}
