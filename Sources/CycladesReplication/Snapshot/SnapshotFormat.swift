import CycladesPaxos
import CycladesTransport

/// A snapshot file is a sequence of the same frames that carry it to a peer:
///
/// ```
///   head                          part 1          part 2     ...   end
///   log time, members, sessions   state           state            nothing
///
///   header of each:  group   slot = the last one applied   extra = the snapshot's random number
///                    token = the frame's index, from 0     time = log time (head)
///                    flags = 1: the part continues in the next frame
/// ```
///
/// A part above 1 MiB spans several frames, which are joined before the machine sees it. So a part
/// may have any size, and a peer on a slow link sees steady progress.
///
/// The frames are followed by parity that restores any damaged sector; see `cyc_block.h`.
///
/// The header's checksum covers the number and the index, so a frame of another snapshot or
/// position is never mistaken for the expected one. A replica that installs a snapshot stores the
/// frames unchanged, and can serve them to others.
///
/// The head also names the machine's runs, whose own files have the same frames; see `RunFormat`.
enum SnapshotFormat {
  /// The most bytes of a part in one frame.
  static let frameBytesMax = 1 << 20
  /// Flag of a frame whose part continues in the next one.
  static let continues: UInt16 = 1

  private static let prefix = "snapshot-"
  private static let runPrefix = "run-"
  static let unfinished = ".new"

  /// The name of the file of a complete snapshot or run.
  static func name(_ id: SnapshotID) -> String {
    guard let seal = id.lastSeal else { return name(group: id.group, slot: id.slot) }
    return "\(runPrefix)\(id.group)-\(seal)-\(String(id.number, radix: 16))"
  }

  /// Whether it is the name of a run, finished or not.
  static func isRun(_ name: String) -> Bool { name.hasPrefix(runPrefix) }

  /// The name of the file of a complete snapshot.
  static func name(group: UInt32, slot: Slot) -> String {
    func digits(_ number: UInt64, _ count: Int) -> String {
      let text = String(number)
      return String(repeating: "0", count: max(0, count - text.count)) + text
    }
    return prefix + digits(UInt64(group), 5) + "-" + digits(slot, 20)
  }

  /// The group and slot in a file's name; `nil` when it is not a complete snapshot's.
  static func parse(_ name: String) -> (group: UInt32, slot: Slot)? {
    guard name.hasPrefix(prefix) else { return nil }
    let parts = name.dropFirst(prefix.count).split(separator: "-")
    guard parts.count == 2, let group = UInt32(parts[0]), let slot = Slot(parts[1]),
      name == self.name(group: group, slot: slot)
    else { return nil }
    return (group, slot)
  }

  /// Whether a file was left behind by a snapshot that was never finished.
  static func isUnfinished(_ name: String) -> Bool {
    name.hasPrefix(prefix) && name.hasSuffix(unfinished)
  }
}

/// Identifies a snapshot; all its frames carry these fields.
struct SnapshotID: Hashable {
  /// Of a run, its shard.
  var group: UInt32
  var slot: Slot
  var number: UInt64

  /// The snapshot that a frame belongs to.
  init(_ header: WireHeader) {
    group = header.group
    slot = header.slot
    number = header.extra
  }

  init(group: UInt32, slot: Slot, number: UInt64) {
    self.group = group
    self.slot = slot
    self.number = number
  }

  /// In a pull, it asks for an offer of any snapshot of `slot` or later. Release 0.2.0 offers the one
  /// that it has, as for any other snapshot that it does not know.
  init(anyOf group: UInt32, from slot: Slot) { self.init(group: group, slot: slot, number: 0) }

  var isAny: Bool { number == 0 }

  /// No log reaches such a slot.
  private static let runFlag: Slot = 1 << 63

  init(run: RunInfo, of shard: Int) {
    self.init(
      group: UInt32(shard), slot: Self.runFlag | run.last, number: (run.chain ^ run.salt) | 1)
  }

  init(_ named: NamedRun, in group: UInt32) {
    self.init(run: named.run.info, of: named.shard ?? Int(group))
  }

  /// In a pull, it asks for an offer of the run that holds a seal.
  init(runWithSeal seal: UInt64, of shard: Int) {
    self.init(anyOf: UInt32(shard), from: Self.runFlag | seal)
  }

  /// `nil` unless it identifies a run.
  var lastSeal: UInt64? { slot & Self.runFlag == 0 ? nil : slot ^ Self.runFlag }

  /// The header of a frame of this snapshot, or of an offer or pull for it.
  func header(
    _ kind: WireHeader.Kind, index: Int, cluster: UInt64, node: NodeID, bodyByteCount: Int = 0
  ) -> WireHeader {
    var header = WireHeader(
      kind: kind, cluster: cluster, group: group, sender: node, bodyByteCount: bodyByteCount)
    header.slot = slot
    header.extra = number
    header.token = UInt64(index)
    return header
  }
}

/// A replica's state outside its machine, as of a slot: the body of a snapshot's first frame.
struct SnapshotHead {
  var logTime: UInt64 = 0
  /// The memberships after the slot; `nil` if they never changed.
  var schedule: MembershipSchedule?
  var sessions = SessionTable()
  /// The digest of all replies.
  var chain: UInt64 = 0
  /// Those of a `RunMachine`, since cluster version 8. Decoded ones have no file yet.
  var runs: [NamedRun] = []

  func encode() -> [UInt8] {
    var output = Reply()
    output.append(littleEndian: logTime)
    output.append(littleEndian: chain)
    let schedule = schedule?.encoded ?? []
    output.append(littleEndian: UInt32(schedule.count))
    output.append(contentsOf: schedule)
    sessions.encode(into: &output)
    var shard: Int?
    for named in runs {
      if let next = named.shard, exchange(&shard, with: next) != next {
        // No run begins with seal 0.
        output.append(littleEndian: UInt64(0))
        output.append(littleEndian: UInt32(next))
      }
      named.run.info.append(to: &output)
    }
    return output.bytes
  }

  /// Creates a head; by default that of a new group.
  init(
    logTime: UInt64 = 0, schedule: MembershipSchedule? = nil,
    sessions: SessionTable = SessionTable(), chain: UInt64 = 0, runs: [NamedRun] = []
  ) {
    self.runs = runs
    self.logTime = logTime
    self.schedule = schedule
    self.sessions = sessions
    self.chain = chain
  }

  /// Decodes a head; `nil` if it is malformed.
  init?(_ body: RawSpan) {
    var input = ByteReader(body)
    guard let logTime = input.read(UInt64.self), let chain = input.read(UInt64.self),
      let size = input.read(UInt32.self),
      let encoded = input.read(byteCount: Int(size)), let sessions = SessionTable(&input)
    else { return nil }
    var (shard, lastSeal): (Int?, UInt64) = (nil, 0)
    while !input.isAtEnd {
      if body.littleEndianInteger(at: input.offset, as: UInt64.self) == 0 {
        _ = input.read(UInt64.self)
        guard let next = input.read(UInt32.self), next > shard ?? -1 else { return nil }
        (shard, lastSeal) = (Int(next), 0)
      }
      guard let run = RunInfo(from: &input), run.first == lastSeal + 1 else { return nil }
      lastSeal = run.last
      runs.append(NamedRun(shard: shard, run: Run(run)))
    }
    if !encoded.isEmpty {
      guard let schedule = MembershipSchedule(decoding: encoded) else { return nil }
      self.schedule = schedule
    }
    self.logTime = logTime
    self.sessions = sessions
    self.chain = chain
  }
}

/// A complete and durable snapshot of a group, with the offsets of its frames.
struct StoredSnapshot {
  var id: SnapshotID
  var path: String
  /// The offset of each frame, followed by the end of the last one.
  var offsets: [Int]
  /// The runs that it names, whose files this keeps; or the run that it is.
  var runs: [NamedRun] = []

  var slot: Slot { id.slot }
  var frameCount: Int { offsets.count - 1 }
  var byteCount: Int { offsets.last! }
}

/// Splits a machine's state into the frames that follow a snapshot's head.
struct SnapshotFrames {
  struct Frame {
    var kind: WireHeader.Kind
    var flags: UInt16 = 0
    var body: [UInt8] = []
  }

  private var source: any SnapshotSource
  private var part = Reply()
  /// How much of the part is in frames already.
  private var cut = 0

  init(_ source: any SnapshotSource) { self.source = source }

  /// The next frame; the last one is the snapshot's end.
  mutating func next() -> Frame {
    if cut == part.byteCount {
      part.removeAll()
      cut = 0
      guard source.next(into: &part, byteCountTarget: Knobs.current.snapshotPartBytes) else {
        return Frame(kind: .snapshotEnd)
      }
    }
    let end = min(cut + SnapshotFormat.frameBytesMax, part.byteCount)
    defer { cut = end }
    let isWhole = end - cut == part.byteCount
    return Frame(
      kind: .snapshotPart, flags: end < part.byteCount ? SnapshotFormat.continues : 0,
      body: isWhole ? part.bytes : Array(part.bytes[cut..<end]))
  }
}

/// Takes the frames of one snapshot in order, from a file or from a peer, and builds the state.
struct SnapshotAssembly {
  /// The restored state.
  struct State {
    var machine: any StateMachine
    var head: SnapshotHead

    /// Gives the machine the runs that the head names, once they have files.
    mutating func install(_ runs: [NamedRun]) throws(ReplicationError) {
      head.runs = []
      let owners = machine.shardRuns(in: 0)
      for (shard, own) in Dictionary(grouping: runs, by: { $0.shard ?? 0 }) {
        guard let owner = owners.first(where: { $0.shard == shard }) else {
          throw ReplicationError(.foreignFolder, "the snapshot is of an app's actors")
        }
        owner.machine.runs = RunSet(own.map(\.run))
      }
    }
  }

  enum Progress {
    case more
    case complete(State)
  }

  let id: SnapshotID
  /// The state restored so far.
  private(set) var machine: any StateMachine
  private var head: SnapshotHead?
  /// The received bytes of a part that spans frames.
  private var partial = Reply()
  /// The index of the next frame.
  private(set) var next = 0

  /// - Parameter machine: A new machine.
  init(_ id: SnapshotID, _ machine: any StateMachine) {
    self.id = id
    self.machine = machine
  }

  /// Takes the next frame, whose checksums were verified; `nil` if it is not the expected one.
  ///
  /// - Throws: `foreignFolder` if it is, but cannot be decoded: another version wrote it.
  mutating func take(
    _ header: WireHeader, _ body: RawSpan
  ) throws(ReplicationError) -> Progress? {
    guard SnapshotID(header) == id, header.token == UInt64(next) else { return nil }
    defer { next += 1 }
    switch header.kind {
    case .snapshotHead where next == 0:
      head = SnapshotHead(body)
      if head == nil {
        throw ReplicationError(.foreignFolder, "the snapshot header has an unknown format")
      }
      return .more
    case .snapshotPart where next > 0:
      if header.flags & SnapshotFormat.continues != 0 {
        partial.append(body)
      } else if partial.byteCount == 0 {
        try restore(body)
      } else {
        var part = partial
        partial = Reply()
        part.append(body)
        try restore(part.bytes.rawSpan)
      }
      return .more
    case .snapshotEnd where next > 0 && partial.byteCount == 0:
      guard let head else { return nil }
      return .complete(State(machine: machine, head: head))
    default: return nil
    }
  }

  private mutating func restore(_ part: RawSpan) throws(ReplicationError) {
    do { try machine.restore(part) } catch { throw Self.refusal(error) }
  }

  static func refusal(_ error: any Error) -> ReplicationError {
    ReplicationError(.foreignFolder, "the state machine cannot restore the snapshot: \(error)")
  }
}
