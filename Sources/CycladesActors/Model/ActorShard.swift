import CycladesOperations
package import CycladesReplication
package import CycladesState
import HashTreeCollections

/// The replicated state of one shard's actors. It holds only bytes, and runs no code of the app.
package struct ActorShard: ReplicatedState, BuiltInState, FastCodable {
  /// The command is of an earlier epoch, or its message is gone.
  package struct Stale: Error, Codable {}

  /// What a shard stores. Every log begins in the first, and a shard never goes back.
  enum Format: Comparable {
    /// Format 1: messages are events. It is only replayed; a leader upgrades before its first epoch.
    case events
    /// Format 2 adds `held`.
    case outbox
    /// Format 3 adds `cold`, and begins with the first seal.
    case runs
  }

  /// What format 2 adds.
  struct Held: Codable {
    var outbox: Outbox
    var results = KeptResults()
    var setAside = SetAsideList()
  }

  private enum CodingKeys: CodingKey {
    case epoch, states, mailboxes, timers, delivered, messageCount, held, uploads, cold, staged
    case indexes, archive, erasures, renames
  }

  private(set) var epoch: UInt64 = 0
  /// Those that were stored whole since the last seal.
  var states = ActorStates()
  /// `nil` before `Format.runs`.
  var cold: SealedStates?
  /// They differ between replicas while those merge, so neither digests nor the codec have them.
  package var runs = RunSet()
  /// `nil` until a release has declared an index.
  var indexes: IndexTable?
  /// `nil` until this node has led the shard with indexes.
  var indexGaps: IndexGaps?
  /// `nil` until the cluster is archived.
  var archive: ArchiveLease?
  /// `nil` for none.
  private(set) var erasures: Erasures?
  /// `nil` for none.
  private(set) var renames: RenamedMethods?
  /// The latest commands, while it is. Each replica has its own.
  private(set) var tail: CommandTail?
  /// The parts of a state that is too large for one commit.
  private var staged: [UInt8]?
  /// By path, for the actors that have any.
  var mailboxes = TreeDictionary<ExactString, ActorMailbox>()
  private var timers = TreeDictionary<ExactString, TreeSet<ExactString>>()
  /// By shard, the position of its last message that has arrived here.
  private(set) var delivered: [Int: UInt64] = [:]
  private var messageCount: UInt64 = 0
  /// `nil` in `Format.events`.
  var held: Held?
  /// The states that are arriving from a backup; `nil` for none.
  private var uploads: ActorStates?

  /// The name of the events that tell the leader of a message that can run, and that was not in its
  /// own batch. They hold the path.
  static let arrivalType = "arrival"

  package static let eventRetentionBytes = 64 << 10
  package static let commandCodec = StateCodec<ActorCommand> {
    $0.append(to: &$1)
  } decode: {
    try ActorCommand(decoding: $0)
  }
  package static let outputCodec = StateCodec<SmallBytes> { bytes, output in
    bytes.withBytes { output.append($0) }
  } decode: {
    SmallBytes(copying: $0)
  }

  package init() {}

  func mailbox(of actor: ActorAddress) -> ActorMailbox? {
    hasMessages ? mailboxes[actor.path] : nil
  }

  var format: Format { cold != nil ? .runs : held != nil ? .outbox : .events }
  var hasMessages: Bool { !mailboxes.isEmpty }
  var recipients: [ActorAddress] { mailboxes.keys.sorted().map(ActorAddress.init(path:)) }

  func fullMailboxes(after delivery: Delivery) -> FullMailboxes {
    var full = FullMailboxes()
    func check(_ path: ExactString) {
      guard let mailbox = mailboxes[path], mailbox.isFull(countMax: delivery.mailboxMax) else {
        return
      }
      full.all.insert(path)
      if mailbox.head?.failures != nil { full.failing.insert(path) }
    }
    for message in delivery.messages { check(message.envelope.actor.path) }
    for actor in delivery.watched { check(actor.path) }
    return full
  }

  package mutating func apply(_ command: ActorCommand, _ context: ApplyContext) throws(Stale)
    -> SmallBytes
  {
    if archive != nil { record(command, at: context.time) }
    do { return try apply(command.kind, isBatched: false, context) } catch { throw Stale() }
  }

  private mutating func record(_ command: ActorCommand, at time: UInt64) {
    if case .archive = command.kind { return }
    archive!.position += 1
    guard archive!.isRecording(at: time) else { return tail = nil }
    if tail == nil { tail = CommandTail() }
    tail?.append(command, at: archive!.position, time: time, share: archive!.tailBytesMax)
  }

  private mutating func apply(_ kind: ActorCommand.Kind, isBatched: Bool, _ context: ApplyContext)
    throws -> SmallBytes
  {
    switch kind {
    case .claim:
      epoch += 1
      staged = nil
      // Replicas compare outputs, and release 0.4.0 has none for a batch.
      if !isBatched { return SmallBytes(Reply.bytes { $0.append(littleEndian: epoch) }) }
    case .batch(let epoch, let records):
      guard epoch == self.epoch, format >= .outbox else { throw Stale() }
      return try apply(records: records.rawSpan, context)
    case .commit(let bytes): return try apply(format1: bytes.rawSpan, context)
    case .deliver(let delivery):
      let source = Int(delivery.source)
      for message in delivery.messages where message.index > delivered[source, default: 0] {
        delivered[source] = message.index
        enqueue(message.envelope, at: context.time, announces: !isBatched)
      }
      if !isBatched { return fullMailboxes(after: delivery).encoded }
    case .fire(let name, let envelope):
      _ = forget(ExactString(name), of: envelope.actor.path)
      // The replay of an archive has this command, but fires no timer.
      context.cancelTimer(Self.name(of: ExactString(name), envelope.actor.path))
      enqueue(envelope, at: context.time, timer: ExactString(name))
    case .upgrade(let shardCount):
      if format == .events { upgrade(shardCount: Int(shardCount)) }
      cold?.expireKeys(at: context.time)
    case .seal(let compacts):
      return try SmallBytes(encoding: seal(compacts: compacts, at: context.time))
    case .audit: return try SmallBytes(encoding: auditDigest(at: context.time))
    case .stage(let part):
      if staged == nil { staged = [] }
      staged?.append(contentsOf: part)
    case .rebase(let name, let own):
      guard let row = own.isEmpty ? staged.take() : own else { throw Stale() }
      states.set(StoredState(row: row.rawSpan), of: name.rawSpan)
    case .catalog(let change):
      if indexes == nil { indexes = IndexTable() }
      indexes?.catalog.apply(change)
    case .archive(let renewal):
      guard format >= .outbox else { throw Stale() }
      return try SmallBytes(encoding: ArchiveLease.renew(&archive, renewal, at: context.time))
    case .erase(let actor):
      guard Effects.current?.keyByteCount ?? 0 > 0 || cold?.keyByteCount ?? 0 > 0 else { break }
      if erasures == nil { erasures = Erasures() }
      messageCount += 1
      erasures?.add(actor, number: messageCount)
    case .overwriteKeys(let step):
      erasures?.apply(step, to: Effects.current)
      if erasures?.entries.isEmpty == true { erasures = nil }
    case .rename(let methods):
      if renames == nil { renames = RenamedMethods() }
      renames?.merge(methods)
    case .dropUpload(let upload): uploads.dropUpload(upload)
    case .fail(let failure): record(failure, at: context.time)
    case .resolve(let number, let retries):
      let message = held?.setAside.remove(number)
      if let message, retries { enqueue(message.envelope, at: context.time, timer: message.timer) }
      return try SmallBytes(encoding: message != nil)
    case .acknowledge(let target, let index): held?.outbox.remove(for: Int(target), through: index)
    }
    return .empty
  }

  /// Prepares a state that may lack its last commits to begin a new history.
  mutating func recover(shardCount: Int, now nanoseconds: UInt64) {
    if format == .events { upgrade(shardCount: shardCount) }
    held?.outbox.skipLostIndices(now: nanoseconds)
    indexes?.catalog.distrustUniqueIndexes()
    archive = nil
  }

  // MARK: Commits

  /// Stops at a record that is refused, because the later ones may depend on it. Returns the outputs of
  /// seals and audits.
  private mutating func apply(records: RawSpan, _ context: ApplyContext) throws -> SmallBytes {
    var input = ByteReader(records)
    var output = SmallBytes.empty
    while let kind = input.read(UInt8.self) {
      if kind == Commit.kind {
        let commit = try Commit(from: &input)
        try apply(commit, state: commit.state, SizeChange(), context)
      } else if kind == CommitPrefix.kind {
        let prefix = try CommitPrefix(from: &input)
        let commit = try Commit(from: &input)
        guard prefix.isStaged else {
          try apply(commit, state: commit.state, prefix.change, context)
          continue
        }
        guard let state = staged.take() else { throw Stale() }
        try apply(commit, state: state.rawSpan, prefix.change, context)
      } else if kind == IndexChange.kind {
        guard indexes != nil else { throw Stale() }
        let (hasRuns, gaps) = (format == .runs, indexGaps)
        try indexes!.applyChange(from: &input, hasRuns: hasRuns, gaps: gaps)
      } else {
        let own = try apply(ActorCommand(kind: kind, from: &input).kind, isBatched: true, context)
        if own.count > 0 { own.withBytes { output.append(sized: $0) } }
      }
    }
    return output
  }

  mutating func apply(
    _ commit: borrowing Commit, state: RawSpan, _ change: SizeChange, _ context: ApplyContext
  ) throws {
    if case let number = commit.consumed, number != 0 {
      let wasThere = withMailbox(ActorAddress(name: commit.name).path) { $0.remove(number) }
      if format >= .outbox, !wasThere { throw Stale() }
    }
    if let effects = commit.effects {
      if effects.restores { return try restore(commit, effects, change, context) }
      // A state replaces the stored one, and a delta needs it.
      if effects.deletes, !commit.hasState { removeState(of: commit.name) }
      apply(effects, of: ActorAddress(name: commit.name), context)
    }
    if commit.isDelta, format == .runs, change.count == 0, !states.contains(commit.name) {
      cold?.changes.append(sized: state, to: commit.name)
    } else if commit.hasState {
      states.apply(state, isDelta: commit.isDelta, to: commit.name)
    }
    if change != SizeChange() { cold?.count(change, of: commit.name) }
    if let call = commit.call { held?.results.keep(commit.result, of: call, at: context.time) }
    if let key = commit.key {
      let actor = ActorAddress(name: commit.name)
      let name = key.storedName(for: actor)
      Effects.current?.keep(
        result: KeyedResult.encode(commit.result, digest: key.digest), for: name,
        until: context.time + key.lifetime)
      erasures?.spare(name, of: actor)
    }
  }

  private mutating func removeState(of name: RawSpan) {
    states.remove(name)
    cold?.changes.apply(RawSpan(), isDelta: false, to: name)
  }

  private mutating func apply(
    _ effects: TurnEffects, of actor: ActorAddress, _ context: ApplyContext
  ) {
    if effects.deletes {
      let path = actor.path
      for name in timers.removeValue(forKey: path) ?? [] {
        context.cancelTimer(Self.name(of: name, path))
      }
      removeMessages(of: path) { effects.discardsMessages || $0.timer != nil }
      held?.setAside.removeTimers(of: actor, andMessages: effects.discardsMessages)
    }
    for timer in effects.timers { set(timer, of: actor, context) }
    for envelope in effects.messages {
      if format == .events { Outbox.emit(envelope) } else { held?.outbox.append(envelope) }
    }
  }

  // MARK: Restoring

  mutating func restore(_ state: StoredState, of actor: ActorAddress) {
    let name = Reply.bytes(actor.append)
    insert(state, of: name.rawSpan)
  }

  private mutating func insert(_ state: StoredState, of name: RawSpan) {
    states.set(state, of: name)
    cold?.count(SizeChange(count: 1, byteCount: state.byteCount), of: name)
  }

  @inline(never) private mutating func restore(
    _ commit: borrowing Commit, _ effects: TurnEffects, _ change: SizeChange,
    _ context: ApplyContext
  ) throws {
    var state: StoredState?
    if commit.hasState {
      state = try uploads.addUpload(part: commit.state, isLast: effects.deletes, context)
    }
    if let call = commit.call { held?.results.keep(commit.result, of: call, at: context.time) }
    guard effects.deletes else { return }
    removeState(of: commit.name)
    cold?.count(change, of: commit.name)
    if let state { insert(state, of: commit.name) }
    // At time 0, a timer's delay is its deadline.
    var context = context
    context.time = 0
    apply(effects, of: ActorAddress(name: commit.name), context)
  }

  // MARK: Timers

  private static func name(of timer: ExactString, _ path: ExactString) -> String {
    "\(path.text.utf8.count):\(path.text)\(timer.text)"
  }

  mutating func set(
    _ timer: TurnEffects.Timer, of actor: ActorAddress, _ context: ApplyContext
  ) {
    let (name, path) = (ExactString(timer.name), actor.path)
    held?.setAside.removeTimer(name, of: path)
    // It may have fired while the method ran.
    if !forget(name, of: path), mailboxes[path]?.firedTimers.contains(name) == true {
      removeMessages(of: path) { $0.timer == name }
    }
    guard let (delay, invocation) = timer.setting else {
      return context.cancelTimer(Self.name(of: name, path))
    }
    timers[path, default: []].insert(name)
    context.schedule(
      ActorCommand(.fire(timer: timer.name, Envelope(actor: actor, invocation: invocation))),
      after: .milliseconds(delay), name: Self.name(of: name, path))
  }

  private mutating func forget(_ timer: ExactString, of path: ExactString) -> Bool {
    guard var names = timers.removeValue(forKey: path) else { return false }
    let wasSet = names.remove(timer) != nil
    if !names.isEmpty { timers[path] = names }
    return wasSet
  }

  /// The timers of one actor that have not fired.
  func timers(of actor: ActorAddress, in effects: Effects) -> [(
    name: String, deadline: UInt64, call: Invocation
  )] {
    let (coder, path) = (CommandCoder<ActorShard>(), actor.path)
    return (timers[path] ?? []).sorted().compactMap { name in
      guard let timer = effects.timer(named: Self.name(of: name, path)),
        case .fire(_, let message) = try? coder.command(from: timer.command).kind
      else { return nil }
      return (name.text, timer.deadline, message.invocation)
    }
  }

  /// The timers whose methods have yet to run, given the machine's scheduled commands.
  func pendingTimers(_ commands: [[UInt8]], mailboxesMax: Int = .max)
    -> [(name: String, message: Envelope)]
  {
    let coder = CommandCoder<ActorShard>()
    var found: [(name: String, message: Envelope)] = []
    for bytes in commands {
      guard case .fire(let name, let message) = try? coder.command(from: bytes).kind else {
        continue
      }
      found.append((name, message))
    }
    for (path, mailbox) in AnySequence(mailboxes).prefix(mailboxesMax) {
      found += mailbox.timerMessages.map {
        ($0.timer!.text, Envelope(actor: ActorAddress(path: path), invocation: $0.invocation))
      }
    }
    return found
  }

  // MARK: Mailboxes

  private mutating func withMailbox<Value>(
    _ path: ExactString, _ change: (inout ActorMailbox) -> Value
  ) -> Value {
    var mailbox = mailboxes.removeValue(forKey: path) ?? ActorMailbox()
    defer { if mailbox.count > 0 { mailboxes[path] = mailbox } }
    return change(&mailbox)
  }

  mutating func enqueue(
    _ envelope: Envelope, at time: UInt64, timer: ExactString? = nil, announces: Bool = true,
    failures: UInt64? = nil, crashes: UInt64? = nil, lastFailure: ActorRecord.Failure? = nil
  ) {
    messageCount += 1
    let path = envelope.actor.path
    let hasOutbox = format >= .outbox
    let message = Message(
      number: messageCount, invocation: envelope.invocation, timer: timer, failures: failures,
      crashes: crashes, arrivedAt: hasOutbox ? time : nil, lastFailure: lastFailure)
    withMailbox(path) { mailbox in
      if announces, mailbox.head == nil || hasOutbox && timer != nil {
        // A deposed leader may have registered it after the upgrade, and it would retain all events.
        if hasOutbox { _ = Effects.current?.perform(.remove(Outbox.handlerName)) }
        Effects.current?.emit(Array(path.text.utf8), type: Self.arrivalType)
      }
      mailbox.append(message, separatingTimers: hasOutbox)
    }
  }

  private mutating func removeMessages(of path: ExactString, where isRemoved: (Message) -> Bool) {
    withMailbox(path) { [hasOutbox = format >= .outbox] mailbox in
      mailbox = mailbox.filter(separatingTimers: hasOutbox) { !isRemoved($0) }
    }
  }

  private mutating func record(_ failure: MessageFailure, at time: UInt64) {
    let path = failure.actor.path
    guard var message = mailboxes[path]?.runnable(failure.number) else { return }
    let isCrash = failure.flags.contains(.crash)
    let count =
      ((isCrash ? message.crashes : message.failures) ?? 0)
      + (failure.flags.contains(.excused) ? 0 : 1)
    guard count >= failure.countMax else {
      if isCrash { message.crashes = count } else { message.failures = count }
      if failure.flags.contains(.keepsCause) {
        message.lastFailure = .init(time: time, reason: failure.reason)
      }
      return withMailbox(path) { $0.update(message) }
    }
    _ = withMailbox(path) { $0.remove(message.number) }
    let envelope = Envelope(actor: failure.actor, invocation: message.invocation)
    setAside(envelope, timer: message.timer, reason: failure.reason)
  }

  mutating func setAside(_ envelope: Envelope, timer: ExactString?, reason: String) {
    messageCount += 1
    held?.setAside.add(
      .init(number: messageCount, envelope: envelope, timer: timer, reason: reason))
  }
}

// Written out, because the macro would make every user build swift-syntax.
extension ActorShard {
  package func fastEncode(to encoder: inout FastEncoder) throws {
    let optionals = [
      held != nil, uploads != nil, cold != nil, staged != nil, indexes != nil, archive != nil,
      erasures != nil, renames != nil,
    ]
    try encoder.beginRecord(fieldCount: 6 + optionals.count { $0 })
    if let cold {
      encoder.beginField("cold")
      try encoder.encode(cold)
    }
    if let held {
      encoder.beginField("held")
      try encoder.encode(held)
    }
    encoder.beginField("epoch")
    try encoder.encode(epoch)
    if let staged {
      encoder.beginField("staged")
      try encoder.encode(staged)
    }
    encoder.beginField("states")
    try encoder.encode(states)
    encoder.beginField("timers")
    try encoder.encode(timers)
    if let archive {
      encoder.beginField("archive")
      try encoder.encode(archive)
    }
    if let indexes {
      encoder.beginField("indexes")
      try encoder.encode(indexes)
    }
    if let renames {
      encoder.beginField("renames")
      try encoder.encode(renames)
    }
    if let uploads {
      encoder.beginField("uploads")
      try encoder.encode(uploads)
    }
    if let erasures {
      encoder.beginField("erasures")
      try encoder.encode(erasures)
    }
    encoder.beginField("delivered")
    try encoder.encode(delivered)
    encoder.beginField("mailboxes")
    try encoder.encode(mailboxes)
    encoder.beginField("messageCount")
    try encoder.encode(messageCount)
    encoder.end()
  }

  /// Restores are rare and run on another thread, so `Codable` does them.
  package init(fastDecoding decoder: inout FastDecoder) throws { throw FastDecoder.mismatch }
}
