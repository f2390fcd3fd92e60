internal import CycladesReplication
internal import CycladesSupport
internal import CycladesTransport

/// The first message of a local worker.
struct Hello {
  /// Proves that this coordinator started the worker.
  var token: UInt64
  /// The digest of the worker's executable.
  var build: UInt64
  var process: Int
  /// The port on which it serves its map outputs.
  var port: UInt16

  init(token: UInt64, build: UInt64, process: Int, port: UInt16) {
    self.token = token
    self.build = build
    self.process = process
    self.port = port
  }

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    token = try reader.readUInt64()
    build = try reader.readUInt64()
    process = try reader.readCount()
    port = try reader.readPort()
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(token)
    writer.put(build)
    writer.put(process)
    writer.put(Int(port))
    return writer.bytes
  }
}

/// The coordinator's description of the job, sent to each worker that joins.
struct Welcome {
  var worker: WorkerID
  /// The job's secret, with which its workers authenticate to each other.
  var token: UInt64
  var setup: JobSetup
  var mapCount: Int
  var timeoutMilliseconds: Int
  /// The driver that serves the job's files. Nil for local jobs.
  var driver: DriverAddress?

  init(_ spec: JobSpec, worker: WorkerID, token: UInt64, driver: DriverAddress? = nil) {
    self.worker = worker
    self.token = token
    setup = spec.setup
    mapCount = spec.splits.count
    timeoutMilliseconds = spec.timeoutMilliseconds
    self.driver = driver
  }

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    worker = WorkerID(rawValue: try reader.readCount())
    token = try reader.readUInt64()
    setup = try JobSetup(&reader)
    mapCount = try reader.readCount()
    timeoutMilliseconds = try reader.readCount()
    driver = try reader.readList { try DriverAddress(&$0) }.first
  }

  var payload: [UInt8] { Self.payload(for: worker, shared: sharedPayload) }

  static func payload(for worker: WorkerID, shared: [UInt8]) -> [UInt8] {
    var writer = PayloadWriter()
    writer.put(worker.rawValue)
    return writer.bytes + shared
  }

  /// The part that is the same for all workers.
  var sharedPayload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(token)
    setup.write(&writer)
    writer.put(mapCount)
    writer.put(timeoutMilliseconds)
    writer.put(driver.map { [$0] } ?? []) { $1.write(&$0) }
    return writer.bytes
  }
}

extension JobSetup {
  init(_ reader: inout ByteReader) throws {
    self.init(
      name: try reader.readString(), version: try reader.readCount(),
      arguments: try reader.readList { try $0.readString() }, partitions: try reader.readCount(),
      badRecordLimit: try reader.readCount())
    guard let format = OutputFormat(rawValue: try reader.readString()),
      let compression = OutputCompression(rawValue: try reader.readString())
    else {
      throw MapReduceError(
        .protocolViolation, "the job specifies an unknown output format or compression")
    }
    self.format = format
    self.compression = compression
    syncs = try reader.readCount() != 0
    boundaries = try reader.readList { try $0.readBytes() }
    store = try reader.readBytes()
    packsShuffle = try reader.readCount() != 0
    encoding = try reader.readList { try $0.readString() }.first
    tables = try reader.readList { try JSON.decode($0.readString()) }
    tableOutput = try reader.readList { try JSON.decode($0.readString()) as TableOutput }.first
    workingFolder = try reader.readString()
    output = try reader.readString()
    partSuffix = try reader.readString()
    isSurvey = try reader.readCount() != 0
    broadcast = try reader.readBytes()
  }

  func write(_ writer: inout PayloadWriter) {
    writer.put(name)
    writer.put(version)
    writer.put(arguments) { $0.put($1) }
    writer.put(partitions)
    writer.put(badRecordLimit)
    writer.put(format.rawValue)
    writer.put(compression.rawValue)
    writer.put(syncs ? 1 : 0)
    writer.put(boundaries) { $0.put($1) }
    writer.put(store)
    writer.put(packsShuffle ? 1 : 0)
    writer.put(encoding.map { [$0] } ?? []) { $0.put($1) }
    writer.put(tables) { $0.put((try? JSON.encode($1)) ?? "") }
    writer.put(tableOutput.map { [$0] } ?? []) { $0.put((try? JSON.encode($1)) ?? "") }
    for text in [workingFolder, output, partSuffix] { writer.put(text) }
    writer.put(isSurvey ? 1 : 0)
    writer.put(broadcast)
  }
}

extension InputSplit {
  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    segments = try reader.readList {
      InputSegment(
        path: try $0.readString(), offset: try $0.readCount(), byteCount: try $0.readCount(),
        fileByteCount: try $0.readCount(),
        identity: FileIdentity(
          file: try $0.readUInt64(), byteCount: try $0.readUInt64(), changedAt: try $0.readUInt64()),
        source: try $0.readCount()
      )
    }
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(segments) {
      $0.put($1.path)
      $0.put($1.offset)
      $0.put($1.byteCount)
      $0.put($1.fileByteCount)
      $0.put($1.identity.file)
      $0.put($1.identity.byteCount)
      $0.put($1.identity.changedAt)
      $0.put($1.source)
    }
    return writer.bytes
  }
}

/// The assignment of a map task: its input and the likely reducers of its output.
struct MapAssignment {
  var split: InputSplit
  /// Partition *p* is pushed to `reducers[p % reducers.count]`. Empty if pushing is off.
  var reducers: [PeerSource]
  /// Records that crashed an earlier attempt.
  var skips: [BadRecord]

  init(split: InputSplit, reducers: [PeerSource], skips: [BadRecord]) {
    self.split = split
    self.reducers = reducers
    self.skips = skips
  }

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    split = try InputSplit(reader.readBytes())
    reducers = try reader.readList { try PeerSource(&$0) }
    skips = try reader.readList { try BadRecord(&$0) }
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(split.payload)
    writer.put(reducers) { $1.write(&$0) }
    writer.put(skips) { $1.write(&$0) }
    return writer.bytes
  }
}

/// Where a worker finds the output of a map.
struct PeerSource: Hashable {
  var attempt: Int
  var worker: WorkerID
  var address: SocketAddress

  init(attempt: Int, worker: WorkerID, address: SocketAddress) {
    self.attempt = attempt
    self.worker = worker
    self.address = address
  }

  init(_ reader: inout ByteReader) throws {
    attempt = try reader.readCount()
    worker = WorkerID(rawValue: try reader.readCount())
    address = try reader.readAddress()
  }

  func write(_ writer: inout PayloadWriter) {
    writer.put(attempt)
    writer.put(worker.rawValue)
    writer.put(address)
  }

  /// Decodes a payload that holds only this value.
  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    try self.init(&reader)
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    write(&writer)
    return writer.bytes
  }
}

/// The assignment of a reduce task: its output path and the location of every map's output.
struct ReduceAssignment {
  /// Empty if the part is sent to the driver.
  var path: String
  var sources: [PeerSource]

  init(path: String, sources: [PeerSource]) {
    self.path = path
    self.sources = sources
  }

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    path = try reader.readString()
    sources = try reader.readList { try PeerSource(&$0) }
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(path)
    writer.put(sources) { $1.write(&$0) }
    return writer.bytes
  }
}

extension MapReport {
  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    counters.records = try reader.readCount()
    counters.badRecords = try reader.readCount()
    counters.pairs = try reader.readCount()
    counters.inputBytes = try reader.readCount()
    let extras = try TaskExtras(&reader)
    (counters.job, counters.named) = (extras.counters, extras.named)
    badRecords = try reader.readList { try BadRecord(&$0) }
    shuffledRecords = try reader.readCount()
    shuffledBytes = try reader.readCount()
    digest = try reader.readUInt64()
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(counters.records)
    writer.put(counters.badRecords)
    writer.put(counters.pairs)
    writer.put(counters.inputBytes)
    TaskExtras(counters: counters.job, named: counters.named).write(&writer)
    writer.put(badRecords) { $1.write(&$0) }
    writer.put(shuffledRecords)
    writer.put(shuffledBytes)
    writer.put(digest)
    return writer.bytes
  }
}

extension BadRecord {
  init(_ reader: inout ByteReader) throws {
    self.init(
      path: try reader.readString(), offset: try reader.readCount(),
      byteCount: try reader.readCount(),
      reason: try reader.readString())
  }

  func write(_ writer: inout PayloadWriter) {
    writer.put(path)
    writer.put(offset)
    writer.put(byteCount)
    writer.put(reason)
  }
}

extension PartInfo {
  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    byteCount = try reader.readCount()
    recordCount = try reader.readCount()
    digest = try reader.readUInt64()
    let extras = try TaskExtras(&reader)
    (counters, namedCounters, upload) = (extras.counters, extras.named, extras.upload)
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(byteCount)
    writer.put(recordCount)
    writer.put(digest)
    TaskExtras(counters: counters, named: namedCounters, upload: upload).write(&writer)
    return writer.bytes
  }
}

extension MapReduceError {
  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    let number = try reader.readCount()
    self.init(Code(number: number) ?? .job, try reader.readString())
  }

  var payload: [UInt8] {
    var writer = PayloadWriter()
    writer.put(code.number)
    writer.put(description)
    return writer.bytes
  }
}
