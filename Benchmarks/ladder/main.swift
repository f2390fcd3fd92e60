// One node of a rung of the ladder, with its callers in the same process. suite/ladder_nodes.py
// starts them, sends each a `Request` per line, and reads a `Tally` per line. The line `report` gets the status of an app.
//
//   ladder LAYER SHARDS KEYS ID FOLDER FIRST-PORT NODES
//   ladder layers      lists the layers of this build

import Glibc

func reply(_ line: String) {
  print(line)
  fflush(nil)
}

let arguments = Array(CommandLine.arguments.dropFirst())
if arguments == ["layers"] {
  reply(Layer.allCases.map(\.rawValue).joined(separator: " "))
  exit(0)
}
do {
  let node = try Node(arguments)
  let perform = try await node.start()
  reply("ready")
  while let line = readLine() {
    reply(line == "report" ? try await node.report() : try await perform(Request(line)).description)
  }
  _exit(0)
} catch {
  reply("error: \(error)")
  _exit(1)
}
