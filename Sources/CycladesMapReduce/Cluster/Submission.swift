internal import CycladesReplication
internal import CycladesTransport

/// A job as a driver submits it to a cluster.
struct Submission: Sendable {
  /// The digest of the driver's executable, which must match that of nodes and workers.
  var build: UInt64
  var spec: JobSpec
  var driver: DriverAddress
  /// The job's secret, chosen by the driver and passed on to the workers.
  var token: UInt64

  init(build: UInt64, spec: JobSpec, driver: DriverAddress, token: UInt64) {
    self.build = build
    self.spec = spec
    self.driver = driver
    self.token = token
  }

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    build = try reader.readUInt64()
    spec = JobSpec(
      id: try reader.readUInt64(), setup: try JobSetup(&reader),
      splits: try reader.readList { try InputSplit($0.readBytes()) },
      fileCount: try reader.readCount(),
      timeoutMilliseconds: try reader.readCount(), backups: try reader.readCount() != 0,
      isTraced: try reader.readCount() != 0)
    driver = try DriverAddress(&reader)
    token = try reader.readUInt64()
    guard (1...65_536).contains(spec.setup.partitions), spec.id != 0 else {
      throw MapReduceError(
        .protocolViolation, "invalid job submission: bad job ID or number of partitions")
    }
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(build)
    writer.put(spec.id)
    spec.setup.write(&writer)
    writer.put(spec.splits) { $0.put($1.payload) }
    writer.put(spec.fileCount)
    writer.put(spec.timeoutMilliseconds)
    writer.put(spec.backups ? 1 : 0)
    writer.put(spec.isTraced ? 1 : 0)
    driver.write(&writer)
    writer.put(token)
    return writer.bytes
  }
}

/// The first message of a cluster worker.
struct WorkerRegistration: Sendable {
  var build: UInt64
  /// Chosen by the worker at startup, so that every node knows it by the same ID.
  var worker: WorkerID
  /// The address at which it serves map outputs. The node replaces a wildcard host with the peer
  /// address.
  var address: SocketAddress
  /// The number of jobs that it can work on at once.
  var jobsMax: Int

  init(build: UInt64, worker: WorkerID, address: SocketAddress, jobsMax: Int = 1) {
    self.jobsMax = jobsMax
    self.build = build
    self.worker = worker
    self.address = address
  }

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    build = try reader.readUInt64()
    worker = WorkerID(rawValue: try reader.readCount())
    address = try reader.readAddress()
    // Another build may end here, and is to be told that it is one.
    jobsMax = reader.remainingCount > 0 ? max(1, try reader.readCount()) : 1
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(build)
    writer.put(worker.rawValue)
    writer.put(address)
    writer.put(jobsMax)
    return writer.bytes
  }
}

extension WorkerHoldings {
  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    running = try reader.readList {
      let (isReduce, task) = (try $0.readCount() != 0, try $0.readCount())
      return Attempt(task: isReduce ? .reduce(task) : .map(task), number: try $0.readCount())
    }.first
    maps = try reader.readList {
      HeldMap(
        map: try $0.readCount(), attempt: try $0.readCount(), report: try MapReport($0.readBytes()))
    }
    parts = try reader.readList {
      HeldPart(
        partition: try $0.readCount(), attempt: try $0.readCount(),
        info: try PartInfo($0.readBytes()))
    }
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(running.map { [$0] } ?? []) { writer, attempt in
      switch attempt.task {
      case .map(let map):
        writer.put(0)
        writer.put(map)
      case .reduce(let partition):
        writer.put(1)
        writer.put(partition)
      }
      writer.put(attempt.number)
    }
    writer.put(maps) {
      $0.put($1.map)
      $0.put($1.attempt)
      $0.put($1.report.payload)
    }
    writer.put(parts) {
      $0.put($1.partition)
      $0.put($1.attempt)
      $0.put($1.info.payload)
    }
    return writer.bytes
  }
}

/// The result of a successful job, sent to its driver.
struct FinishedJob {
  var summary: JobSummary
  var parts: [PartInfo]
  var badRecords: [BadRecord]
  /// The trace since the last coordinator took over. Empty if tracing is off.
  var trace: String

  init(summary: JobSummary, parts: [PartInfo], badRecords: [BadRecord], trace: String) {
    self.summary = summary
    self.parts = parts
    self.badRecords = badRecords
    self.trace = trace
  }

  /// The fields of a summary, in wire order.
  private static let figures: [any WritableKeyPath<JobSummary, Int> & Sendable] = [
    \.inputFiles, \.inputBytes, \.mapTasks, \.mapAttempts, \.reduceTasks, \.reduceAttempts,
    \.workersLost, \.records, \.badRecords, \.pairs, \.shuffledRecords, \.shuffledBytes,
    \.spilledBytes, \.outputRecords, \.outputBytes,
  ]

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    summary = JobSummary()
    for figure in FinishedJob.figures { summary[keyPath: figure] = try reader.readCount() }
    summary.counters = try reader.readCounters()
    parts = try reader.readList { try PartInfo($0.readBytes()) }
    badRecords = try reader.readList { try BadRecord(&$0) }
    trace = try reader.readString()
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    for figure in FinishedJob.figures { writer.put(summary[keyPath: figure]) }
    writer.put(summary.counters)
    writer.put(parts) { $0.put($1.payload) }
    writer.put(badRecords) { $1.write(&$0) }
    writer.put(trace)
    return writer.bytes
  }
}

extension JobProgress {
  init(_ payload: [UInt8]) throws {
    self.init()
    var reader = ByteReader(payload.rawSpan)
    mapsDone = try reader.readCount()
    maps = try reader.readCount()
    reducesDone = try reader.readCount()
    reduces = try reader.readCount()
    inputBytesDone = try reader.readCount()
    inputBytes = try reader.readCount()
    workers = try reader.readCount()
    workersLost = try reader.readCount()
    jobsAhead = try reader.readCount()
    // A node of 0.5.0 does not send it.
    rowsDone = reader.remainingCount > 0 ? try reader.readCount() : 0
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    for figure in [
      mapsDone, maps, reducesDone, reduces, inputBytesDone, inputBytes, workers, workersLost,
      jobsAhead, rowsDone,
    ] { writer.put(figure) }
    return writer.bytes
  }
}
