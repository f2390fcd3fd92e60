internal import CycladesReplication

/// What the client's node tells a shard along with a command or transaction that runs scripts.
///
/// Every replica runs a script, so all that it learns from outside the shard must be in the log.
/// From cluster version 3, nodes wrap such a command:
///
/// ```
///  packed command | code | version | argument: context | argument: packed command
///                 | arguments: sources
///
///  context    | u64 sent at | u64 subscribers | u8 is cluster port | u32 count | count x reference
///             | permissions, unless the user may do everything |
///  reference  | name | function | u32 index of the source |        a string is | u32 bytes | bytes |
/// ```
package struct ScriptContext {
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

  package init() {}

  /// Wraps a packed command or transaction.
  package func wrap(_ packed: [UInt8]) -> [UInt8] {
    var head = Reply()
    head.append(littleEndian: sentAt)
    head.append(littleEndian: subscribers)
    head.append(isClusterPort ? 1 : 0)
    head.append(littleEndian: UInt32(references.count))
    for (name, reference) in references.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
      head.append(sized: name)
      head.append(sized: reference.function)
      head.append(littleEndian: UInt32(reference.source))
    }
    permissions?.encode(into: &head)
    return PackedCommand.pack(
      code: PackedCommand.scriptContextCode, [head.bytes, packed] + sources, .v2)
  }

  /// Reads the arguments of a wrapper, of which there are at least two.
  fileprivate init(_ parts: borrowing Arguments) throws(RecordError) {
    var reader = ByteReader(parts[0])
    sentAt = try reader.integer()
    subscribers = try reader.integer()
    isClusterPort = try reader.integer() as UInt8 != 0
    for index in 2..<parts.count { sources.append(parts[index].array) }
    for _ in 0..<(try reader.integer() as UInt32) {
      let (name, function) = (try reader.sizedBytes(), try reader.sizedBytes())
      let source = Int(try reader.integer() as UInt32)
      guard source < sources.count else { throw reader.damage(.truncated) }
      references[name] = Reference(source: source, function: function)
    }
    if !reader.isAtEnd { permissions = try ScriptPermissions(&reader) }
  }
}

/// What a shard keeps for scripts.
struct ScriptState {
  var clock = ScriptClock()
  var subscribers = SubscriberCounts()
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

extension ScriptState {
  init(_ reader: inout ByteReader) throws(RecordError) {
    self.init()
    clock.lastLogged = try reader.integer()
    subscribers = try SubscriberCounts(&reader)
  }
}

extension PackedCommand {
  static let scriptContextCode: UInt16 = 290
  static let subscribersCode: UInt16 = 291
}

extension StoreShard {
  /// Executes the command that a ``ScriptContext`` wraps.
  ///
  /// It does not wait for this shard's switch to version 3: a node sends a context only once the
  /// cluster map has that version, and then every replica understands it.
  func performInContext(
    _ parts: Arguments, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) {
    guard parts.count >= 2, shard.scripts.context == nil, let given = try? ScriptContext(parts)
    else { return reply.appendError("ERR malformed command") }
    shard.scripts.context = given
    perform(parts[1], context, mayWrite: mayWrite, &reply)
    shard.scripts.context = nil
    shard.scripts.compiled.removeAll(keepingCapacity: true)
  }
}
