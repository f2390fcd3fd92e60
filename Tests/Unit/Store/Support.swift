import CycladesPaxos
import CycladesStateMachine

@testable import CycladesStore

/// A small deterministic random source (SplitMix64), so that a failing seed can be run again.
struct SeededRandom: RandomNumberGenerator {
  private var generator: SplitMix

  init(_ seed: UInt64) { generator = SplitMix(seed: seed) }

  mutating func next() -> UInt64 { generator.next() }

  mutating func bytes(_ count: Int) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(count + 8)
    while bytes.count < count {
      var word = next()
      for _ in 0..<8 {
        bytes.append(UInt8(truncatingIfNeeded: word))
        word >>= 8
      }
    }
    bytes.removeLast(bytes.count - count)
    return bytes
  }
}

/// A request in RESP.
func request(_ arguments: [[UInt8]]) -> [UInt8] {
  var out = Array("*\(arguments.count)\r\n".utf8)
  for argument in arguments {
    out += argument.count < 256 ? shortBulkHeaders[argument.count] : bulkHeader(argument.count)
    out += argument
    out.append(13)
    out.append(10)
  }
  return out
}

private func bulkHeader(_ count: Int) -> [UInt8] { Array("$\(count)\r\n".utf8) }

/// Formatting a number is most of a request's cost in a debug build.
private let shortBulkHeaders = (0..<256).map(bulkHeader)

func request(_ arguments: String...) -> [UInt8] { request(arguments.map { Array($0.utf8) }) }

func bytes(_ line: String) -> [[UInt8]] { bytes(line.split(separator: " ").map(String.init)) }

func bytes(_ words: [String]) -> [[UInt8]] { words.map { Array($0.utf8) } }

func copy(_ span: RawSpan) -> [UInt8] { [UInt8](copying: span) }

func copy(_ arguments: borrowing Arguments) -> [[UInt8]] {
  var out: [[UInt8]] = []
  for index in 0..<arguments.count { out.append(copy(arguments[index])) }
  return out
}

extension RequestParser {
  /// Parses bytes that are one whole request.
  func whole(_ bytes: [UInt8]) -> [[UInt8]]? {
    let span = bytes.rawSpan
    guard case .request(let byteCount) = parse(span), byteCount == bytes.count else { return nil }
    let arguments = arguments(of: span)
    return copy(arguments)
  }
}

/// A shard with a clock, driven through the whole path: request bytes, parser, packed command, apply.
final class Harness {
  let shard: StoreShard
  let parser = RequestParser()
  var time: UInt64 = 1_700_000_000_000
  var slot: UInt64 = 0
  var version = RESPVersion.v2
  var database = 0
  /// What entries say that keys and values may come to.
  var stateBytesMax: UInt64 = 0
  private var context: ApplyContext {
    var context = ApplyContext(group: 0, slot: slot, time: time)
    context.stateBytesMax = stateBytesMax
    return context
  }

  init(
    valueBytesMax: Int = 512 << 20, memoryBytesMax: Int = .max, isAlone: Bool = true,
    clusterVersion: ClusterVersion = .latest
  ) {
    shard = StoreShard(
      seed: 7, valueBytesMax: valueBytesMax, memoryBytesMax: memoryBytesMax, isAlone: isAlone)
    shard.shard.clusterVersion = clusterVersion
    // So that an endless script ends soon.
    shard.shard.scripts.limits = ScriptLimits(steps: 20_000_000, memoryBytes: 64 << 20...64 << 20)
  }

  /// A request with the names that keys have in the database.
  private func named(_ words: [[UInt8]]) -> [[UInt8]] {
    guard let command = found(words[0]), database > 0 || command.crossesDatabases,
      command.accepts(argumentCount: words.count),
      case .request = parser.parse(request(words).rawSpan)
    else { return words }
    let bytes = request(words)
    _ = parser.parse(bytes.rawSpan)
    return command.words(of: parser.arguments(of: bytes.rawSpan), in: database)
  }

  /// Runs a command as a server would, and returns the reply's bytes.
  func run(_ arguments: [[UInt8]]) -> [UInt8] {
    let bytes = request(named(arguments))
    let span = bytes.rawSpan
    var reply = Reply()
    guard case .request = parser.parse(span) else { return Array("no request".utf8) }
    let parsed = parser.arguments(of: span)
    guard let command = Command.named(parsed[0]) else {
      reply.appendUnknownCommand(parsed)
      return reply.bytes
    }
    guard command.accepts(argumentCount: parsed.count) else {
      reply.appendWrongArity(command)
      return reply.bytes
    }
    if command.name == "command" {
      CommandReplies.append(parsed, version, to: &reply)
      return reply.bytes
    }
    var packed =
      command.scope == .scan
      ? PackedCommand.scan(command, parsed, from: nil, next: 0, version)
      : PackedCommand.pack(command, parsed, version)
    PackedCommand.note(database: database, in: &packed)
    shard.advance(to: time)
    let context = context
    slot += 1
    if command.isReadOnly {
      shard.read(packed.rawSpan, context, reply: &reply)
    } else {
      shard.apply(packed.rawSpan, context, reply: &reply)
    }
    return reply.bytes
  }

  /// Runs commands as one transaction, which depends on watched keys.
  func transaction(
    _ commands: [[[UInt8]]], watching watched: [(key: [UInt8], version: Int64)] = []
  ) -> [UInt8] {
    var builder = TransactionBuilder()
    for (key, version) in watched { builder.watch(key, version: version) }
    for words in commands {
      let bytes = request(named(words))
      let span = bytes.rawSpan
      guard case .request = parser.parse(span), let command = found(words[0])
      else { return Array("no request".utf8) }
      builder.append(command, parser.arguments(of: span), version, database: database)
    }
    var reply = Reply()
    let packed = builder.finish(version)
    shard.advance(to: time)
    shard.apply(packed.rawSpan, context, reply: &reply)
    slot += 1
    return reply.bytes
  }

  /// Another shard, restored from a snapshot of this one.
  func restored() throws -> Harness {
    let copy = Harness()
    var snapshot = shard.snapshot()
    (copy.time, copy.slot) = (time, slot)
    var part = Reply()
    while snapshot.next(into: &part, byteCountTarget: 1 << 16) {
      try copy.shard.restore(part.bytes.rawSpan)
      part.removeAll()
    }
    return copy
  }

  /// What a command counts for in a transaction.
  func cost(_ line: String) -> Int {
    let bytes = request(bytes(line))
    let span = bytes.rawSpan
    guard case .request = parser.parse(span),
      let command = Command.named(parser.arguments(of: span)[0])
    else { fatalError("no command: \(line)") }
    let call = Invocation(
      command: command, arguments: parser.arguments(of: span).dropFirst(1), time: 0, slot: 0,
      version: .v2, isLogged: true)
    return shard.shard.cost(of: call) + shard.shard.growth(by: call)
  }

  /// Runs a command given as words and returns the reply as text.
  func callAsFunction(_ words: String...) -> String {
    String(decoding: run(words.map { Array($0.utf8) }), as: UTF8.self)
  }
}

/// The command with a name.
func found(_ name: [UInt8]) -> Command? { Command.named(name.rawSpan) }
