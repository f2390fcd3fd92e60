internal import CycladesReplication

/// The state of a job, as recorded in the job log.
public struct JobStatus: Sendable, Hashable {
  /// The ID to pass to `cancel`.
  public var id: UInt64
  /// The name under which the job's type is registered.
  public var name: String
  /// The number of coordinators that the job has had.
  public var coordinators: Int
  /// The total number of map tasks.
  public var maps: Int
  /// The number of map tasks that have finished at least once.
  public var mapsDone: Int
  /// The total number of output parts.
  public var parts: Int
  /// The number of committed output parts.
  public var partsDone: Int
  /// `waiting`, `running`, `complete`, `failed` or `cancelled`.
  ///
  /// On a cluster, a job waits for those submitted before it, which precede it in the list.
  public var state: String

  /// The job's ID as shown to users: 16 hexadecimal digits.
  public var number: String {
    let digits = String(id, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
  }

  /// Encodes a cluster's job list: the contents of the job log, then the queued jobs in order.
  static func encode(jobLog: [UInt8], waiting: [JobSpec]) -> [UInt8] {
    var writer = PayloadWriter()
    writer.put(jobLog)
    writer.put(waiting) {
      $0.put($1.id)
      $0.put($1.setup.name)
      $0.put($1.splits.count)
      $0.put($1.setup.partitions)
    }
    return writer.bytes
  }

  /// Reads what `encode` wrote.
  static func list(ofCluster bytes: [UInt8]) throws -> [JobStatus] {
    var reader = ByteReader(bytes.rawSpan)
    let known = try list(try reader.readBytes())
    let waiting = try reader.readList {
      JobStatus(
        id: try $0.readUInt64(), name: try $0.readString(), coordinators: 0,
        maps: try $0.readCount(),
        mapsDone: 0, parts: try $0.readCount(), partsDone: 0, state: "waiting")
    }
    // A queued job that is also in the job log appears there from an earlier run.
    let names = Set(waiting.map(\.id))
    return known.filter { !names.contains($0.id) } + waiting
  }

  /// Decodes the job log's reply to a query.
  static func list(_ bytes: [UInt8]) throws -> [JobStatus] {
    try JobLedger.contents(bytes).jobs.map { id, record in
      JobStatus(
        id: id, name: record.name, coordinators: record.incarnation, maps: record.maps,
        mapsDone: record.reports.count, parts: record.partitions, partsDone: record.parts.count,
        state: record.isCancelled
          ? "cancelled" : record.outcome.map { $0 ? "complete" : "failed" } ?? "running")
    }
  }
}

extension MapReduce {
  /// Lists the running and recently finished jobs in a job log, in the order of their first start.
  public static func jobs(in ledger: any DecisionLog) async throws -> [JobStatus] {
    try JobStatus.list(try await ledger.read([]))
  }

  /// Cancels a job in a job log. Its coordinator stops at its next decision.
  ///
  /// Returns false if the job is unknown or has finished.
  public static func cancel(_ job: UInt64, in ledger: any DecisionLog) async throws -> Bool {
    var writer = PayloadWriter()
    writer.put(JobLedger.Verb.cancel.rawValue)
    writer.put(job)
    let reply = try await ledger.propose(writer.bytes)
    var reader = ByteReader(reply.rawSpan)
    return try reader.readCount() == JobLedger.Verb.done.rawValue
  }
}
