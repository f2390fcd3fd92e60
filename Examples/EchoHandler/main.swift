// EchoHandler [PORT]: an echo server written as a handler. Each connection has a struct whose
// methods run directly on the reactor, without tasks, objects or allocations.

import CycladesTransport
import Logging

struct Echo: ConnectionHandler {
  var byteCount = 0

  mutating func received(_ bytes: RawSpan, _ io: inout ConnectionIO) -> Progress {
    byteCount += bytes.byteCount
    io.send(received: 0..<bytes.byteCount)  // Sends the received block without copying it.
    return Progress(consumed: bytes.byteCount)
  }

  mutating func closed(_ reason: CloseReason) {
    print("closed after \(byteCount) bytes: \(reason)")
  }
}

let port = CommandLine.arguments.dropFirst().first.flatMap { UInt16($0) } ?? 0

let thread = try ReactorThread.start(name: "echo", logger: Logger(label: "echo")) { reactor in
  let endpoint = HandlerEndpoint(on: reactor) { _ in Echo() }
  let listener = try reactor.listen(on: .loopback(port: port), endpoint: endpoint)
  print("listening on \(listener.address)")
}
await thread.finished()
