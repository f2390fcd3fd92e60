package import CycladesStateMachine

/// What the client's node tells a shard along with a command or transaction that runs scripts.
///
/// Every replica runs a script, so all that it learns from outside the shard must be in the log.
/// From cluster version 3, nodes wrap such a command:
///
/// ```
///  packed command | code | version | argument: context | argument: packed command
///                 | arguments: sources
///
///  context    | u64 sent at | u64 subscribers | u8 flags | u32 count | count x reference
///             | u64 digest, with the flag `hasDigest`
///             | permissions, unless the user may do everything |
///  reference  | name | function | u32 index of the source |        a string is | u32 bytes | bytes |
/// ```
///
/// From version 4, a single call may name its source by a digest; see `StoredScripts`. The first
/// argument of an EVAL is then empty.
package struct ScriptContext {
  private enum Flag {
    static let isClusterPort: UInt8 = 1
    static let hasDigest: UInt8 = 2
    static let callsFunction: UInt8 = 4
  }

  /// What the first argument of an EVALSHA or FCALL stands for.
  package struct Reference {
    /// An index into `sources`.
    let source: Int
    /// The function to call if the source is a library; otherwise empty.
    let function: [UInt8]

    package init(source: Int, function: [UInt8] = []) {
      self.source = source
      self.function = function
    }
  }

  /// The node's clock, in microseconds since 1970; see ``ScriptClock``.
  package var sentAt: UInt64 = 0
  /// Whose ``SubscriberCounts`` apply.
  package var subscribers: UInt64 = 0
  package var isClusterPort = false
  /// `nil` allows everything.
  package var permissions: ScriptPermissions?
  /// The scripts and libraries that are called by name, each once.
  package var sources: [[UInt8]] = []
  package var references: [[UInt8]: Reference] = [:]
  /// The stored source of the one call.
  package var digest: UInt64?
  /// Whether that is a library, and the call's first argument a function.
  package var callsFunction = false
  /// The source that the shard has found for the digest.
  var stored: [UInt8]?

  package init() {}

  /// Wraps a packed command or transaction.
  package func wrap(_ packed: [UInt8]) -> [UInt8] {
    var head = Reply()
    encode(into: &head)
    return PackedCommand.pack(
      code: PackedCommand.scriptContextCode, [head.bytes, packed] + sources, .v2)
  }

  /// Wraps a call by digest into a reusable buffer.
  ///
  /// - Parameter hasSource: whether the request's first argument is the source, which is left out.
  package func wrap(
    _ command: Command, _ request: borrowing Arguments, hasSource: Bool, _ version: RESPVersion,
    database: Int, into wrapper: inout Reply
  ) {
    wrapper.removeAll()
    let lengths = PackedCommand.headerBytes
    wrapper.append(
      littleEndian: PackedCommand.header(code: PackedCommand.scriptContextCode, count: 2, .v2), 0)
    encode(into: &wrapper)
    let start = wrapper.byteCount
    wrapper.append(
      command, request.dropFirst(1), version, database: database, omittingFirst: hasSource)
    wrapper.setSize(start - lengths - 8, at: lengths)
    wrapper.setSize(wrapper.byteCount - start, at: lengths + 4)
  }

  /// Adds the source to a wrapped call by digest.
  package static func adding(_ source: [UInt8], to wrapper: [UInt8]) -> [UInt8] {
    let list = ArgumentList()
    _ = PackedCommand.decode(wrapper.rawSpan, into: list)
    let parts = Arguments(wrapper.rawSpan, list)
    return PackedCommand.pack(
      code: PackedCommand.scriptContextCode, [parts[0].array, parts[1].array, source], .v2)
  }

  private func encode(into head: inout Reply) {
    head.append(littleEndian: sentAt, subscribers)
    var flags = isClusterPort ? Flag.isClusterPort : 0
    if digest != nil { flags |= Flag.hasDigest }
    if callsFunction { flags |= Flag.callsFunction }
    head.append(flags)
    head.append(littleEndian: UInt32(references.count))
    if !references.isEmpty { encodeReferences(into: &head) }
    if let digest { head.append(littleEndian: digest) }
    permissions?.encode(into: &head)
  }

  private func encodeReferences(into head: inout Reply) {
    for (name, reference) in references.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
      head.append(sized: name)
      head.append(sized: reference.function)
      head.append(littleEndian: UInt32(reference.source))
    }
  }

  /// Reads the arguments of a wrapper, of which there are at least two.
  init(_ parts: borrowing Arguments) throws(RecordError) {
    var reader = ByteReader(parts[0])
    sentAt = try reader.integer()
    subscribers = try reader.integer()
    let flags: UInt8 = try reader.integer()
    isClusterPort = flags & Flag.isClusterPort != 0
    callsFunction = flags & Flag.callsFunction != 0
    for index in 2..<parts.count { sources.append(parts[index].array) }
    for _ in 0..<(try reader.integer() as UInt32) {
      let (name, function) = (try reader.sizedBytes(), try reader.sizedBytes())
      let source = Int(try reader.integer() as UInt32)
      guard source < sources.count else { throw reader.damage(.truncated) }
      references[name] = Reference(source: source, function: function)
    }
    if flags & Flag.hasDigest != 0 { digest = try reader.integer() as UInt64 }
    if !reader.isAtEnd { permissions = try ScriptPermissions(&reader) }
  }
}

/// What a shard keeps for scripts.
struct ScriptState {
  var clock = ScriptClock()
  var subscribers = SubscriberCounts()
  var stored = StoredScripts()
  let buffers = CallBuffers()
  var limits = ScriptLimits()
  /// The steps that scripts have taken so far, converted to bytes, for the work budget of
  /// transactions before cluster version 3.
  var spentBytes = 0
  /// The context of the command that is being executed.
  var context: ScriptContext?
  /// The context's sources that were called so far, by their index.
  var compiled: [Int: CompiledScript] = [:]

  /// Whether a snapshot needs a record of it.
  var isUsed: Bool { clock.lastLogged > 0 || !subscribers.isEmpty }

  /// `| u64 last time | subscriber counts |`
  func encode(into part: inout Reply) {
    part.append(littleEndian: clock.lastLogged)
    subscribers.encode(into: &part)
  }
}

/// The memory of `redis.call`, reused from one call to the next.
final class CallBuffers {
  let list = ArgumentList()
  var words = Reply()
  var reply = Reply()
}

extension ScriptState {
  mutating func restore(_ reader: inout ByteReader) throws(RecordError) {
    clock.lastLogged = try reader.integer()
    subscribers = try SubscriberCounts(&reader)
  }
}
