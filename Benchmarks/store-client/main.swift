// A load generator of `make bench`: tasks that share one StoreClient, each awaiting one
// command at a time. Prints the commands per second.
//
//   store-client HOST:PORT set|get TASKS COMMANDS VALUE_BYTES [reactor|batches]
//
// With `reactor`, the tasks prefer the client's executor; otherwise they run in the global pool. With
// `batches`, a sixteenth of the tasks send pipelines of 16.

import CycladesClient
import Glibc

func fail(_ message: String) -> Never {
  print(message)
  exit(1)
}

let arguments = CommandLine.arguments
guard (6...7).contains(arguments.count), ["set", "get"].contains(arguments[2]),
  let tasks = Int(arguments[3]), let commands = Int(arguments[4]), let size = Int(arguments[5]),
  tasks > 0, commands >= tasks, size >= 0
else { fail("usage: HOST:PORT set|get TASKS COMMANDS VALUE_BYTES [reactor|batches]") }

let client = try await StoreClient.connect(to: [arguments[1]])
// The key that redis-benchmark uses.
let key = "key:__rand_int__"
try await client.set(key, [UInt8](repeating: 0x78, count: size))

let (isWrite, share) = (arguments[2] == "set", commands / tasks)
let executor = arguments.last == "reactor" ? client.executor : nil
let batchSize = arguments.last == "batches" ? 16 : 1
let elapsed = try await ContinuousClock().measure {
  try await withThrowingDiscardingTaskGroup { group in
    for _ in 0..<tasks / batchSize {
      group.addTask(executorPreference: executor) {
        [client, key, size, isWrite, share, batchSize] in
        let value = [UInt8](repeating: 0x78, count: size)
        for _ in 0..<share {
          if batchSize > 1, isWrite {
            let requests = (0..<batchSize).map { _ in StoreRequest.set(key, value) }
            for result in await client.pipeline(contentsOf: requests) { try result.get() }
          } else if batchSize > 1 {
            let requests = (0..<batchSize).map { _ in StoreRequest.get(key) }
            for result in await client.pipeline(contentsOf: requests)
            where try result.get()?.count != size {
              fail("GET returned a wrong value")
            }
          } else if isWrite {
            try await client.set(key, value)
          } else if try await client.get(key)?.count != size {
            fail("GET returned a wrong value")
          }
        }
      }
    }
  }
}
print(Double(share * tasks) / (elapsed / .seconds(1)))
await client.close()
