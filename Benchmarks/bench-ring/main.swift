// bench-ring [--json] [--rounds N]: what a lookup costs, beside what it costs elsewhere.
//
// Every row is a ring of nodes of weight 1 at 256 points, every column is measured in the same run
// over the same 2^20 random positions, and every figure is the least of several rounds, each of 16
// parts. Hashing is not included, except in "key" and "hash+batch": 2^16 keys of 24 bytes, as
// strings one by one or in one buffer, hashed with XXH3 through the public API.

import CycladesRing
import Glibc
import Measure

struct Options {
  var asJSON = false
  var rounds = 15

  init(_ arguments: [String]) {
    var rest = arguments[...]
    while let argument = rest.popFirst() {
      if argument == "--json" {
        asJSON = true
      } else if argument == "--rounds", let count = rest.popFirst().flatMap({ Int($0) }), count > 0
      {
        rounds = count
      } else {
        note("error: unknown argument '\(argument)'; usage: bench-ring [--json] [--rounds N]")
        exit(64)
      }
    }
  }
}

let options = Options(Array(CommandLine.arguments.dropFirst()))
let keys = Keys()
var rows = try [10, 100, 1000, 10_000].map { try Row(nodes: $0, keys: keys) }
for round in 1...options.rounds {
  if !options.asJSON { note("measuring, round \(round) of \(options.rounds) ...") }
  for index in rows.indices { try rows[index].measure() }
}
if options.asJSON {
  printJSON(rows)
} else {
  print(rows)
  printBars(rows)
}
