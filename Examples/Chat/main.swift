// Chat [PORT]: a chat room that broadcasts each line. Ctrl-C shuts it down gracefully.
//
// The room is an actor that runs on the same reactor as the connections, so a broadcast never
// switches threads. Needs the package trait "ServiceLifecycle".

import CycladesTransport
import Logging
import ServiceLifecycle

actor Room {
  private var members: [String: ConnectionWriter] = [:]
  nonisolated let executor: ReactorExecutor
  nonisolated var unownedExecutor: UnownedSerialExecutor { executor.actorExecutor }

  init(on executor: ReactorExecutor) { self.executor = executor }

  /// Adds a member. Returns false if the name is taken.
  func enter(_ name: String, _ writer: ConnectionWriter) async -> Bool {
    guard members[name] == nil else { return false }
    members[name] = writer
    await say("* \(name) has joined (\(members.count) in the room)", from: name)
    return true
  }

  func leave(_ name: String) async {
    members[name] = nil
    await say("* \(name) has left", from: name)
  }

  /// Broadcasts a line. A slow reader misses it after one second, so it cannot block the room.
  func say(_ line: String, from name: String) async {
    for (member, writer) in members where member != name {
      try? await writer.write(line + "\n", within: .seconds(1))
    }
  }
}

let port = CommandLine.arguments.dropFirst().first.flatMap { UInt16($0) } ?? 0
let logger = Logger(label: "chat")
let reactors = try ReactorGroup(logger: logger)
let room = Room(on: reactors.next())
let server = try await ConnectionServer.bind(
  to: .loopback(port: port), on: reactors, logger: logger)
print("listening on \(server.address)")

let chat = ConnectionService(server) { connection in
  try await connection.write("Your name?\n")
  guard let name = try await connection.nextLine(byteLimit: 20, within: .seconds(60)) else {
    return
  }
  guard await room.enter(name, connection.writer) else {
    return try await connection.write("That name is taken.\n")
  }
  do {
    while let line = try await connection.nextLine(byteLimit: 1000) {
      await room.say("\(name): \(line)", from: name)
    }
  } catch {
    logger.info("The connection of \(name) failed: \(error)")
  }
  await room.leave(name)
}

let services = ServiceGroup(
  services: [reactors, chat], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
try await services.run()
