import CycladesState

/// What a method commits beside its state.
struct TurnEffects: Sendable {
  struct Timer {
    var name: String
    /// In milliseconds; `nil` cancels the timer.
    var setting: (delay: UInt64, invocation: Invocation)?
    /// In seconds since 1970. It becomes the delay when the method ends.
    var dueAt: Double?
  }

  /// Whether the state and the timers are removed first, and also the waiting messages.
  var deletes = false, discardsMessages = false
  /// Whether the state is a part of a `StateUpload`, and the timers have deadlines in place of delays.
  /// The last part `deletes`.
  var restores = false
  /// Whether the results of the actor's idempotency keys go too. That is a record of its own.
  var erases = false
  /// Whether it is an edit by hand, which the leader logs.
  var isEdit = false
  /// The number of a message that is set aside by hand, or 0. That is a record of its own.
  var setsAside: UInt64 = 0
  var messages: [Envelope] = []
  var timers: [Timer] = []

  /// The size of its lists.
  var byteCount: Int {
    timers.reduce(messages.reduce(8) { $0 + $1.byteCount }) { sum, timer in
      sum + 12 + timer.name.utf8.count + (timer.setting?.invocation.encodedByteCount ?? 0)
    }
  }

  mutating func resolveDates(now: @autoclosure () -> Double) {
    for index in timers.indices {
      guard let date = timers[index].dueAt.take() else { continue }
      timers[index].setting?.delay = UInt64(min(max(0, (date - now()) * 1000), 0x1p62).rounded(.up))
    }
  }

  /// Whether it sends a message or sets a timer.
  var addsWork: Bool { !messages.isEmpty || timers.contains { $0.setting != nil } }

  var flags: CommitFlags {
    (deletes ? CommitFlags.deletes : []).union(discardsMessages ? .discardsMessages : [])
      .union(restores ? .restores : [])
  }

  func appendLists(to output: inout Reply) {
    output.append(list: messages) { $0.append(to: &$1) }
    output.append(list: timers) { timer, output in
      output.append(field: timer.name)
      output.append(littleEndian: timer.setting?.delay ?? .max)
      timer.setting?.invocation.append(to: &output)
    }
  }
}

extension TurnEffects {
  /// - Parameter lists: From `appendLists`, with the last part.
  init(restoring lists: SmallBytes?) throws {
    self.init(restores: true)
    try lists?.withBytes {
      var input = ByteReader($0)
      self = try TurnEffects([.restores, .deletes], listsFrom: &input)
    }
  }

  init(_ flags: CommitFlags, listsFrom input: inout ByteReader) throws {
    self.init(
      deletes: flags.contains(.deletes), discardsMessages: flags.contains(.discardsMessages),
      restores: flags.contains(.restores))
    for _ in try input.listIndices() { messages.append(try Envelope(from: &input)) }
    for _ in try input.listIndices() {
      let (name, delay) = (try input.text(), try input.number(UInt64.self))
      timers.append(
        .init(name: name, setting: delay == .max ? nil : (delay, try Invocation(from: &input))))
    }
  }
}

/// Format 1 has the first three.
struct CommitFlags: OptionSet {
  let rawValue: UInt8

  static var discardsMessages: Self { Self(rawValue: 1) }
  static var deletes: Self { Self(rawValue: 2) }
  static var state: Self { Self(rawValue: 4) }
  static var delta: Self { Self(rawValue: 8) }
  static var call: Self { Self(rawValue: 16) }
  static var effects: Self { Self(rawValue: 32) }
  static var key: Self { Self(rawValue: 64) }
  static var restores: Self { Self(rawValue: 128) }
}

/// All that one run of a method changes, as a view of a command's bytes.
///
/// ```
///   1  flags  type  key  (call  result | consumed)  [state]  [messages  timers]  [CallKey]
/// ```
struct Commit: ~Escapable {
  /// The encoded `ActorAddress`.
  let name: RawSpan
  /// An encoded `CallResult`, which the shard keeps for a retry.
  let result: RawSpan
  /// The bytes of a `StateChange`, if it `hasState`.
  let state: RawSpan
  let call: CallID?
  /// The number of the message that ran; 0 for a call.
  let consumed: UInt64
  let effects: TurnEffects?
  /// The idempotency key under which the result is kept too.
  let key: CallKey?
  let flags: CommitFlags

  static let kind: UInt8 = 1
  /// More than a command needs beside a commit's name, result, state and effects, or beside a message.
  static let overheadMax = 132

  var hasState: Bool { flags.contains(.state) }
  var isDelta: Bool { flags.contains(.delta) }

  static func append(
    name: SmallBytes, call: CallID?, result: SmallBytes, consumed: UInt64, state: StateChange?,
    effects: TurnEffects?, key: CallKey? = nil, to output: inout Reply
  ) {
    var flags = effects?.flags.union(.effects) ?? []
    if call != nil { flags.formUnion(.call) }
    if key != nil { flags.formUnion(.key) }
    if let state { flags.formUnion(state.isDelta ? CommitFlags.state.union(.delta) : .state) }
    output.append(littleEndian: UInt16(kind) | UInt16(flags.rawValue) << 8)
    name.withBytes { output.append($0) }
    if let call {
      call.append(to: &output)
      output.append(field: result)
    } else {
      output.append(littleEndian: consumed)
    }
    if let state { output.append(field: state.bytes) }
    effects?.appendLists(to: &output)
    key?.append(to: &output)
  }

  /// Reads what follows the kind.
  @_lifetime(copy input) @_lifetime(input: copy input) @inline(__always)
  init(from input: inout ByteReader) throws {
    flags = CommitFlags(rawValue: try input.number())
    name = try input.fields(2)
    call = flags.contains(.call) ? try CallID(from: &input) : nil
    consumed = call == nil ? try input.number() : 0
    result = try call == nil ? input.fields(0) : input.fieldSpan()
    state = try flags.contains(.state) ? input.fieldSpan() : input.fields(0)
    effects = flags.contains(.effects) ? try TurnEffects(flags, listsFrom: &input) : nil
    key = flags.contains(.key) ? try CallKey(from: &input) : nil
  }
}

/// What cluster version 8 may put before a commit in a batch.
///
/// ```
///   10  u8 flags (1: staged)  i8 change of the count  i64 change of the size  commit
/// ```
struct CommitPrefix {
  var change: SizeChange
  /// Whether the commit's state is empty, and stands for the parts that precede it.
  var isStaged: Bool

  static let kind: UInt8 = 10

  func append(to output: inout Reply) {
    output.append(littleEndian: UInt16(Self.kind) | (isStaged ? 1 << 8 : 0))
    output.append(littleEndian: Int8(change.count))
    output.append(littleEndian: Int64(change.byteCount))
  }
}

extension CommitPrefix {
  /// Reads what follows the kind, and the kind of the commit.
  init(from input: inout ByteReader) throws {
    isStaged = try input.number(UInt8.self) & 1 != 0
    change = try SizeChange(
      count: Int(input.number(Int8.self)), byteCount: Int(input.number(Int64.self)))
    guard try input.number(UInt8.self) == Commit.kind else { throw ActorShard.Stale() }
  }
}
