// One node of a rung of the ladder, with its callers in the same process. suite/ladder_nodes.py
// starts three, sends each a `Request` per line, and reads a `Tally` per line.
//
//   ladder LAYER SHARDS KEYS ID FOLDER FIRST-OF-THREE-PORTS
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
  let perform = try await Node(arguments).start()
  reply("ready")
  while let line = readLine() { reply(try await perform(Request(line)).description) }
  _exit(0)
} catch {
  reply("error: \(error)")
  _exit(1)
}
