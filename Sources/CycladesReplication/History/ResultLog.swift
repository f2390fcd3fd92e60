import CycladesPaxos
import Logging

/// What applying one log entry gave on this replica.
struct EntryResult: Equatable {
  var slot: Slot
  /// Tells the entry from others that were proposed for its slot.
  var entry: UInt64
  /// The digest of its replies.
  var replies: UInt64
  /// The digest and the size of the encoded state after it; 0 if that was not digested.
  var state: UInt64 = 0
  var stateByteCount: UInt32 = 0
}

/// The results of the entries that a restart would replay, in memory and in the file `results`.
///
/// A record is written before its entry's replies are sent, but without an fsync. So it survives
/// the death of the process, and a power cut leaves only the last entries unchecked.
///
/// ```
///   u32 group  u32 state size  u64 slot  u64 entry  u64 replies  u64 state  u64 checksum
/// ```
///
/// A later record of a slot replaces an earlier one. Records with a wrong checksum are ignored.
final class ResultLog {
  private let folder: DataFolder
  private let path: String
  private let logger: Logger
  /// By group, in slot order.
  private var results: [[EntryResult]]
  /// `nil` before `start`, and after a failed write until the file has been rewritten.
  private var file: AppendFile?
  private var isStarted = false
  private var hasWarned = false
  private var compactAtByteCount = 0
  private var retryAt: UInt64 = 0
  private var buffer = Reply()

  private static let recordBytes = 48
  private static let compactedBytesMin = 1 << 20
  private static let retryInterval: UInt64 = 5_000_000_000
  /// About as many bytes of states are encoded to check a replay, besides each group's last state.
  private static let checkedStateBytes = 8 << 20

  /// Loads the results after the slot that `covered` has for each group.
  init(in folder: DataFolder, after covered: [Slot], logger: Logger) throws(ReplicationError) {
    self.folder = folder
    self.logger = logger
    path = folder.path + "/results"
    results = covered.map { _ in [] }
    // A power cut may destroy the sector that was being written.
    let content = try Files.ifPresent(Files.contents(of: path, lostPagesMax: 1)) ?? []
    var input = ByteReader(content.rawSpan)
    while let record = input.readSpan(byteCount: Self.recordBytes) {
      guard let (group, result) = decode(record), group < covered.count,
        result.slot > covered[group]
      else { continue }
      insert(result, group)
    }
    thinOutStates()
  }

  subscript(group: Int, slot: Slot) -> EntryResult? {
    let index = position(of: slot, group)
    return index < results[group].count && results[group][index].slot == slot
      ? results[group][index] : nil
  }

  /// Begins to write. A start that fails earlier has acknowledged nothing, and changes nothing.
  func start() {
    isStarted = true
    rewrite()
  }

  func stop() {
    isStarted = false
    file = nil
  }

  func noteSpace(isShort: Bool) { file?.noteSpace(isShort: isShort) }

  func record(_ result: EntryResult, group: Int) {
    insert(result, group)
    buffer.removeAll()
    encode(result, group, into: &buffer)
    do {
      let record = buffer.bytes
      try file?.append(record.rawSpan)
    } catch {
      failed(error)
    }
  }

  /// Durably forgets a group's results after a slot, because the state that gave them is gone.
  func forget(_ group: Int, after slot: Slot) {
    let first = position(of: slot + 1, group)
    guard first < results[group].count else { return }
    results[group].removeSubrange(first...)
    if isStarted { rewrite() }
  }

  /// Drops the results that snapshots cover once they are half of a large file, and retries after a
  /// failed write.
  func compact(now: UInt64, covered: (Int) -> Slot) {
    let byteCount = file?.byteCount
    guard isStarted, byteCount.map({ $0 >= compactAtByteCount }) ?? (now >= retryAt) else { return }
    retryAt = now + Self.retryInterval
    for group in results.indices {
      let slot = covered(group)
      let count = slot == .max ? results[group].count : position(of: slot + 1, group)
      results[group].removeFirst(count)
    }
    // A rewrite blocks for two fsyncs.
    let neededBytes = Self.recordBytes * results.reduce(0) { $0 + $1.count }
    guard let byteCount, byteCount < 2 * neededBytes else { return rewrite() }
    compactAtByteCount = byteCount + Self.compactedBytesMin
  }

  // MARK: Memory

  /// The index of the first result that is not before `slot`.
  private func position(of slot: Slot, _ group: Int) -> Int {
    var (low, high) = (0, results[group].count)
    if results[group].last?.slot ?? 0 < slot { return high }
    while low < high {
      let middle = (low + high) / 2
      if results[group][middle].slot < slot { low = middle + 1 } else { high = middle }
    }
    return low
  }

  private func insert(_ result: EntryResult, _ group: Int) {
    let index = position(of: result.slot, group)
    if index == results[group].count {
      results[group].append(result)
    } else if results[group][index].slot == result.slot {
      results[group][index] = result
    } else {
      results[group].insert(result, at: index)
    }
  }

  /// Keeps evenly spaced digests of states, so that checking them does not slow a long replay down.
  private func thinOutStates() {
    let total = results.joined().reduce(0) { $0 + Int($1.stateByteCount) }
    let spacing = 1 + total / Self.checkedStateBytes
    for group in results.indices {
      let digested = results[group].indices.filter { results[group][$0].state != 0 }
      for (rank, index) in digested.reversed().enumerated() where !rank.isMultiple(of: spacing) {
        results[group][index].state = 0
        results[group][index].stateByteCount = 0
      }
    }
  }

  // MARK: The file

  private func rewrite() {
    file = nil
    var content = Reply()
    for group in results.indices {
      for result in results[group] { encode(result, group, into: &content) }
    }
    do {
      if try Files.size(of: path) > 0 || content.byteCount > 0 {
        try Files.replace(path, in: folder.path, with: content.bytes)
      }
      file = try AppendFile(path, byteCount: content.byteCount)
    } catch {
      return failed(error)
    }
    compactAtByteCount = content.byteCount + Self.compactedBytesMin
    hasWarned = false
  }

  private func failed(_ error: ReplicationError) {
    file = nil
    if hasWarned { return }
    hasWarned = true
    logger.warning(
      "cannot record results; a replay is not checked until a retry succeeds",
      metadata: ["error": "\(error)"])
  }

  private func encode(_ result: EntryResult, _ group: Int, into output: inout Reply) {
    let start = output.byteCount
    output.append(littleEndian: UInt32(group))
    output.append(littleEndian: result.stateByteCount)
    output.append(littleEndian: result.slot)
    output.append(littleEndian: result.entry)
    output.append(littleEndian: result.replies)
    output.append(littleEndian: result.state)
    let checksum = checksum(of: output.bytes.rawSpan.extracting(droppingFirst: start))
    output.append(littleEndian: checksum)
  }

  private func decode(_ record: RawSpan) -> (group: Int, EntryResult)? {
    var input = ByteReader(record)
    guard let group = input.read(UInt32.self), let stateByteCount = input.read(UInt32.self),
      let slot = input.read(Slot.self), let entry = input.read(UInt64.self),
      let replies = input.read(UInt64.self), let state = input.read(UInt64.self),
      input.read(UInt64.self) == checksum(of: record.extracting(0..<Self.recordBytes - 8))
    else { return nil }
    let result = EntryResult(
      slot: slot, entry: entry, replies: replies, state: state, stateByteCount: stateByteCount)
    return (Int(group), result)
  }

  private func checksum(of fields: RawSpan) -> UInt64 {
    WireHeader.checksum(ofBody: fields, cluster: folder.identity.log).low
  }
}
