internal import CycladesReplication

/// An entry of the job log: a choice that a later coordinator must not forget or make differently.
///
/// Assignments, progress and liveness are not logged, because a new coordinator rediscovers them. A
/// job of M maps and R parts therefore takes M + R entries, however many workers fail.
enum Decision: Hashable, Sendable {
  /// The first result of a map task. Every later output must have the same digest.
  case mapped(map: Int, MapReport)
  /// A record that crashed a worker and is skipped from now on.
  case skipped(map: Int, BadRecord)
  /// The one attempt whose file becomes the part.
  case committed(partition: Int, attempt: Int, PartInfo)
  /// The job is over, with complete output or none.
  case ended(isComplete: Bool)
}

/// The state of a job built from its decisions, from which a new coordinator resumes.
struct JobRecord: Hashable, Sendable {
  /// The job's registered name.
  var name: String
  /// The coordinator epoch: the number of coordinators so far. Only the latest may add decisions.
  var incarnation = 0
  /// The driver's session if the driver can outlive a coordinator, otherwise 0.
  var session: UInt64 = 0
  /// The reports of finished maps, by map.
  var reports: [Int: MapReport] = [:]
  /// The skipped records, by map.
  var skips: [Int: [BadRecord]] = [:]
  var parts: [Int: CommittedPart] = [:]
  var maps: Int
  var partitions: Int
  var outcome: Bool?
  var isCancelled = false

  /// Whether the job has finished or was cancelled.
  var isOver: Bool { outcome != nil || isCancelled }

  /// The number of decisions.
  var decisionCount: Int {
    reports.count + skips.values.reduce(0) { $0 + $1.count } + parts.count
      + (outcome == nil ? 0 : 1)
  }

  /// Adds a decision.
  mutating func note(_ decision: Decision) {
    switch decision {
    case .mapped(let map, let report): reports[map] = report
    case .skipped(let map, let record): skips[map, default: []].append(record)
    case .committed(let partition, let attempt, let info):
      parts[partition] = CommittedPart(attempt: attempt, info: info)
    case .ended(let isComplete): outcome = isComplete
    }
  }
}

extension Decision {
  init(_ reader: inout ByteReader) throws {
    switch try reader.readCount() {
    // Written only by builds before the first release.
    case 1: self = .mapped(map: try reader.readCount(), MapReport(digest: try reader.readUInt64()))
    case 2:
      self = .committed(
        partition: try reader.readCount(), attempt: try reader.readCount(),
        try PartInfo(try reader.readBytes()))
    case 3: self = .ended(isComplete: try reader.readCount() != 0)
    case 4: self = .skipped(map: try reader.readCount(), try BadRecord(&reader))
    case 5: self = .mapped(map: try reader.readCount(), try MapReport(try reader.readBytes()))
    default:
      throw MapReduceError(.protocolViolation, "the job log contains an unknown kind of decision")
    }
  }

  func write(_ writer: inout PayloadWriter) {
    switch self {
    case .mapped(let map, let report):
      writer.put(5)
      writer.put(map)
      writer.put(report.payload)
    case .committed(let partition, let attempt, let info):
      writer.put(2)
      writer.put(partition)
      writer.put(attempt)
      writer.put(info.payload)
    case .ended(let isComplete):
      writer.put(3)
      writer.put(isComplete ? 1 : 0)
    case .skipped(let map, let record):
      writer.put(4)
      writer.put(map)
      record.write(&writer)
    }
  }
}

extension JobRecord {
  init(_ reader: inout ByteReader) throws {
    name = try reader.readString()
    incarnation = try reader.readCount()
    session = try reader.readUInt64()
    maps = try reader.readCount()
    partitions = try reader.readCount()
    let outcome = try reader.readCount()
    self.outcome = outcome == 0 ? nil : outcome == 1
    isCancelled = try reader.readCount() != 0
    for decision in try reader.readList({ try Decision(&$0) }) { note(decision) }
  }

  func write(_ writer: inout PayloadWriter) {
    writer.put(name)
    writer.put(incarnation)
    writer.put(session)
    writer.put(maps)
    writer.put(partitions)
    writer.put(outcome.map { $0 ? 1 : 2 } ?? 0)
    writer.put(isCancelled ? 1 : 0)
    // Sorted, so that equal records encode to equal bytes.
    let decisions =
      reports.sorted { $0.key < $1.key }.map { Decision.mapped(map: $0.key, $0.value) }
      + skips.sorted { $0.key < $1.key }.flatMap { map, records in
        records.map { Decision.skipped(map: map, $0) }
      }
      + parts.sorted { $0.key < $1.key }.map {
        Decision.committed(partition: $0.key, attempt: $0.value.attempt, $0.value.info)
      }
    writer.put(decisions) { $1.write(&$0) }
  }
}
