public import CycladesReplication

/// The job log: a replicated state machine that records the decisions of job coordinators.
///
/// Run it in a `Replica` or a `ReplicaHost`, and pass the group to `MapReduce.run` as `ledger`. A
/// coordinator first announces itself, which fences its predecessor and returns the decisions so
/// far. After that it acts on a decision only once the group has committed it. A coordinator that
/// takes over thus never picks a different attempt for a part, and two coordinators that both
/// believe they lead cannot both publish.
///
///   announce (job, session) -> record    decide (job, incarnation, decision) -> done | refused
///   cancel (job[, incarnation]) -> done  register (node, address) -> done
///
/// Every query returns the whole state.
public struct JobLedger: StateMachine {
  private var jobs: [UInt64: JobRecord] = [:]
  /// Jobs in the order of their first announcement. The oldest are evicted, finished ones first.
  private var order: [UInt64] = []
  /// The address at which each node accepts jobs.
  private var nodes: [UInt64: String] = [:]

  /// The most jobs that are remembered.
  private static let jobLimit = 1000

  /// Creates an empty job log.
  public init() {}

  /// The first field of a command or reply.
  enum Verb: Int {
    case announce = 1
    case decide, cancel, list
    case done, superseded, cancelled, malformed
    case register
  }

  /// Applies an announcement, a decision or a cancellation.
  public mutating func apply(
    _ command: RawSpan, _ context: ApplyContext, reply: inout Reply
  ) {
    var writer = PayloadWriter()
    do {
      var reader = ByteReader(command)
      try apply(&reader, &writer)
    } catch {
      writer = PayloadWriter()
      writer.put(Verb.malformed.rawValue)
    }
    reply.append(contentsOf: writer.bytes)
  }

  private mutating func apply(
    _ reader: inout ByteReader, _ writer: inout PayloadWriter
  ) throws {
    let verb = Verb(rawValue: try reader.readCount())
    let job = try reader.readUInt64()
    switch verb {
    case .announce:
      var fresh = JobRecord(
        name: try reader.readString(), maps: try reader.readCount(),
        partitions: try reader.readCount())
      fresh.session = try reader.readUInt64()
      var record = jobs[job] ?? fresh
      // The same driver may be reconnecting without having heard that the job completed.
      let isHeard = record.session == 0 || record.session != fresh.session
      record.session = fresh.session
      if record.isCancelled || record.outcome == false || record.outcome == true && isHeard {
        // The same job was submitted again after it ended: start over.
        let incarnation = record.incarnation
        record = fresh
        record.incarnation = incarnation
      }
      record.incarnation += 1
      if jobs.updateValue(record, forKey: job) == nil { order.append(job) }
      forget(besides: job)
      writer.put(Verb.done.rawValue)
      record.write(&writer)
    case .decide:
      let incarnation = try reader.readCount()
      let decision = try Decision(&reader)
      guard var record = jobs[job], record.incarnation == incarnation,
        record.outcome == nil || decision == .ended(isComplete: true) && record.outcome == true
      else { return writer.put(Verb.superseded.rawValue) }
      guard !record.isCancelled else { return writer.put(Verb.cancelled.rawValue) }
      record.note(decision)
      jobs[job] = record
      writer.put(Verb.done.rawValue)
    case .cancel:
      // A coordinator sends its incarnation, so that it cannot cancel a job that another has taken
      // over.
      let incarnation = try? reader.readCount()
      // A finished job keeps its outcome.
      guard let record = jobs[job], record.outcome == nil,
        incarnation == nil || incarnation == record.incarnation
      else {
        return writer.put(Verb.superseded.rawValue)
      }
      jobs[job]?.isCancelled = true
      writer.put(Verb.done.rawValue)
    case .register:
      nodes[job] = try reader.readString()
      writer.put(Verb.done.rawValue)
    default: throw MapReduceError(.protocolViolation, "unknown job log command")
    }
  }

  /// Evicts jobs over the limit. Unfinished jobs are evicted too, since an abandoned job never
  /// ends.
  private mutating func forget(besides job: UInt64) {
    while order.count > JobLedger.jobLimit,
      let index = order.firstIndex(where: { jobs[$0]?.isOver == true && $0 != job })
        ?? order.firstIndex(where: { $0 != job })
    { jobs[order.remove(at: index)] = nil }
  }

  /// Answers with all jobs, in order of their first announcement.
  public func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(contentsOf: encoded)
  }

  private var encoded: [UInt8] {
    var writer = PayloadWriter()
    writer.put(order) { writer, job in
      writer.put(job)
      jobs[job]?.write(&writer)
    }
    writer.put(nodes.sorted { $0.key < $1.key }) { writer, node in
      writer.put(node.key)
      writer.put(node.value)
    }
    return writer.bytes
  }

  /// Returns the state as one part, about a hundred bytes per task of the retained jobs.
  public func snapshot() -> any SnapshotSource { WholeSnapshot(encoded) }

  /// Restores the state from a snapshot's only part.
  public mutating func restore(_ part: RawSpan) throws {
    let state = try JobLedger.contents(part.copied())
    for (job, record) in state.jobs {
      jobs[job] = record
      order.append(job)
    }
    nodes = Dictionary(state.nodes) { $1 }
  }

  /// Decodes a snapshot or the reply to a query.
  static func contents(
    _ bytes: [UInt8]
  ) throws -> (jobs: [(UInt64, JobRecord)], nodes: [(UInt64, String)]) {
    var reader = ByteReader(bytes.rawSpan)
    return (
      try reader.readList { (try $0.readUInt64(), try JobRecord(&$0)) },
      try reader.readList { (try $0.readUInt64(), try $0.readString()) }
    )
  }
}
