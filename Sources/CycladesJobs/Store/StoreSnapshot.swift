internal import CycladesClient
internal import CycladesMapReduce
internal import CycladesReplication
internal import CycladesRing
internal import CycladesStatus
internal import CycladesStore
internal import CycladesSupport
internal import CycladesTransport
internal import FoundationEssentials
internal import Logging

/// Keys of a store as input files of a job: one file per shard.
///
/// All shards are copied as of one moment. Tasks read the copy, so a repeated task sees the
/// same bytes while the store keeps changing. The records are the string keys with the prefix, with
/// the prefix removed, in byte order:
///
///   text formats         key TAB value newline
///   tables               CSV with the columns "key" and "value"
///   length-prefixed      the layout that `RawSpan.withPair` reads; any bytes are allowed
///
/// One shard at a time is in memory.
struct StoreSnapshot {
  private let place: StorePlace
  private let format: RecordFormat
  private let isTable: Bool
  private let folder: URL
  private let logger: Logger

  /// The extension of the files.
  static let suffix = ".cyclades-store"

  /// The files are written to `folder`, which must exist.
  init(
    of place: StorePlace, for format: RecordFormat, isTable: Bool = false, in folder: URL,
    logger: Logger
  ) throws {
    if case .fixed = format {
      throw MapReduceError(
        .usage, "cannot read \(place): a job with fixed-size records cannot take input from a store"
      )
    }
    self.place = place
    self.format = format
    self.isTable = isTable
    self.folder = folder
    self.logger = logger
  }

  /// Copies the keys and returns the paths of the files.
  ///
  /// - Parameter skippedMax: How many keys may be left out because they are not strings.
  func take(_ cancellation: JobCancellation, skippedMax: Int = 0) async throws -> [String] {
    do {
      let cluster = try await connect()
      return try await withReactors(logger: logger) { reactors in
        // Check before and after, because a job could start writing meanwhile.
        try await checkFinished(cluster.report, on: reactors.next(), cancellation)
        var (paths, keys) = ([String](), KeyCount())
        for spool in try await download(cluster, on: reactors.next(), cancellation) {
          let copy = StoreShard(seed: Ring.position(of: Array(cluster.report.cluster.utf8).span))
          for part in spool.parts {
            try cancellation.check()
            try copy.restore(part: [UInt8](Data(contentsOf: part)))
            try FileManager.default.removeItem(at: part)
          }
          let file = folder.appending(path: "shard-\(spool.shard)\(StoreSnapshot.suffix)")
          try write(copy, to: file, &keys)
          paths.append(file.path)
        }
        try await checkFinished(cluster.report, on: reactors.next(), cancellation)
        guard keys.all > 0 else {
          throw MapReduceError(.input, "input '\(place)' has no keys; check the prefix")
        }
        guard keys.others <= skippedMax else {
          throw MapReduceError(
            .input,
            "input '\(place)' has \(keys.others) keys that are not strings; narrow the prefix, or skip "
              + "them with --bad-records \(keys.others)")
        }
        if keys.others > 0 {
          logger.warning(
            "skipped input keys that are not strings",
            metadata: ["place": "\(place)", "keys": "\(keys.others)"])
        }
        return paths
      }
    } catch let error as MapReduceError {
      throw error
    } catch {
      if let cause = fileErrorText(error) {
        throw MapReduceError(.input, "cannot copy input '\(place)' to \(folder.path): \(cause)")
      }
      throw MapReduceError(.input, "cannot read input '\(place)'", cause: error)
    }
  }

  /// The snapshot of a shard, in files of about a megabyte.
  private struct Spool {
    let shard: Int
    var parts: [URL] = []
  }

  private func download(
    _ cluster: ShardExport, on executor: ReactorExecutor, _ cancellation: JobCancellation
  ) async throws -> [Spool] {
    var spools: [Int: Spool] = [:]
    let copies = try await cluster.copy(
      isConsistent: true, on: executor, waiting: { _ in try cancellation.check() },
      { event, _ in
        try cancellation.check()
        switch event {
        case .began(let shard): spools[shard] = Spool(shard: shard)
        case .part(let shard, let part):
          let file = folder.appending(path: "shard-\(shard).part-\(spools[shard]!.parts.count)")
          try Data(part).write(to: file)
          spools[shard]!.parts.append(file)
        case .ended: break
        case .discarded(let shard):
          for file in spools.removeValue(forKey: shard)?.parts ?? [] {
            try FileManager.default.removeItem(at: file)
          }
        }
      })
    return copies.compactMap { spools[$0.number] }
  }

  private func connect() async throws -> ShardExport {
    var failure: (any Error)?
    for server in place.servers {
      do { return try await ShardExport(through: try SocketAddress(parsing: server)) } catch {
        failure = error
      }
    }
    throw failure
      ?? MapReduceError(.usage, "\(place) has no server address; expected redis://HOST:PORT/PREFIX")
  }

  /// Throws if a running or unfinished job is writing to the prefix, whose keys may be incomplete.
  private func checkFinished(
    _ report: StatusReport, on executor: ReactorExecutor, _ cancellation: JobCancellation
  ) async throws {
    var link = ShardLink(
      toShardOf: 0, through: report.addresses(asked: place.servers), on: executor,
      timeout: .seconds(120), cancellation: cancellation)
    guard try await link.ask([Array("EXISTS".utf8), place.jobKey]).integer == 0 else {
      throw MapReduceError(
        .input,
        "input '\(place)' holds the output of a running or unfinished job; wait for that job or "
          + "run it again")
    }
  }

  /// Counts of the keys with the prefix.
  private struct KeyCount {
    /// All keys including markers, so that a job's empty output is a valid input.
    var all = 0
    /// Keys of types other than string.
    var others = 0
  }

  /// Writes one shard's records.
  private func write(_ shard: StoreShard, to file: URL, _ count: inout KeyCount) throws {
    let prefix = Array(place.prefix.utf8)
    var records: [(key: [UInt8], value: [UInt8])] = []
    shard.forEachKey { commands in
      let (name, key) = (commands[0][0], commands[0][1])
      guard KeyName.database(of: key) == 0, key.starts(with: prefix) else { return }
      count.all += 1
      guard key != place.successKey, key != place.jobKey else { return }
      guard name.elementsEqual("SET".utf8) else {
        count.others += 1
        return
      }
      // A long value is exported as a SET followed by APPENDs.
      var value = commands[0][2]
      for piece in commands.dropFirst() where piece[0].elementsEqual("APPEND".utf8) {
        value += piece[2]
      }
      records.append((Array(key.dropFirst(prefix.count)), value))
    }
    records.sort { $0.key.lexicographicallyPrecedes($1.key) }
    guard let handle = try? OpenFile(creating: file.path) else {
      throw MapReduceError(.input, "cannot write '\(file.path)'")
    }
    var bytes = isTable ? Array("key,value\n".utf8) : []
    for record in records {
      try append(record.key, record.value, to: &bytes)
      guard bytes.count >= 1 << 20 else { continue }
      try handle.write(bytes)
      bytes.removeAll(keepingCapacity: true)
    }
    try handle.write(bytes)
  }

  private func append(_ key: [UInt8], _ value: [UInt8], to bytes: inout [UInt8]) throws {
    guard !isTable else {
      let quote = UInt8(ascii: "\"")
      for (cell, end) in [(key, ","), (value, "\n")] {
        bytes.append(quote)
        for byte in cell { bytes += repeatElement(byte, count: byte == quote ? 2 : 1) }
        bytes += [quote] + end.utf8
      }
      return
    }
    guard format != .lengthPrefixed else {
      // As `OutputFormat.pairs` lays them out.
      bytes += (4 + key.count + value.count).fourBytes + key.count.fourBytes + key + value
      return
    }
    // A job that reads words treats a newline as ordinary white space.
    guard
      format.endsAtAnySpace
        || !key.contains(0x09) && !key.contains(0x0A) && !value.contains(0x0A)
    else {
      let name = String(decoding: place.prefix.utf8 + key, as: UTF8.self)
      throw MapReduceError(
        .input,
        "key '\(name)' of \(place) has a tab or a newline in its name, or a newline in its "
          + "value; use a job with length-prefixed records")
    }
    bytes += key
    bytes.append(0x09)
    bytes += value
    bytes.append(0x0A)
  }
}

extension Int {
  fileprivate var fourBytes: [UInt8] {
    (0..<4).map { UInt8(truncatingIfNeeded: self >> (8 * $0)) }
  }
}
