internal import CycladesReplication

extension MapReduce {
  /// Reads the JSON Lines that a typed job wrote to a folder or to S3, into memory.
  public static func results<Job: TypedJob>(of job: Job.Type, in output: String) throws -> [(
    key: Job.Key, value: Job.Output
  )] {
    try OutputLayout.checkFinished(in: output)
    let tree = ValueTree()
    let names = try ResultWriter(
      job, JobSetup(name: Job.name, version: 1, arguments: [], partitions: 1, badRecordLimit: 0)
    ).sides
    let results = try lines(of: output).map { line -> (key: Job.Key, value: Job.Output) in
      tree.removeAll()
      let text = Array(line.utf8)
      do {
        guard let row = tree.add(json: text.rawSpan) else { throw VarintReader.malformed }
        return (
          try tree.decode(Job.Key.self, at: tree.side(names[0], of: row)),
          try tree.decode(Job.Output.self, at: tree.side(names[1], of: row))
        )
      } catch {
        throw MapReduceError(
          .input,
          "'\(output)' has \(line.utf8.excerpt()), which is not a result of '\(Job.name)' in JSON Lines"
        )
      }
    }
    let keys = KeyWriter<Job.Key>(checkedMax: .max)
    for result in results { try keys.check(result.key) }
    return results
  }

  /// Runs a typed job on rows in memory, for a unit test. Keys are grouped and ordered, and values
  /// are encoded and combined, as in a job on files.
  ///
  /// ```swift
  /// let run = try MapReduce.run(Revenue.self, on: [.init(city: "Oslo", amount: 3)])
  /// #expect(run["Oslo"] == [3])
  /// ```
  public static func run<Job: TypedJob>(
    _ type: Job.Type, on rows: some Sequence<Job.Row>, second: [Job.SecondRow] = [],
    arguments: [String] = []
  ) throws -> JobResults<Job> {
    try run(type, on: rows, second: second, arguments: arguments, timeZone: "UTC")
  }

  /// The same in a time zone, which ``Day`` and ``timeZone`` then have.
  public static func run<Job: TypedJob>(
    _ type: Job.Type, on rows: some Sequence<Job.Row>, second: [Job.SecondRow] = [],
    arguments: [String] = [], timeZone: String
  ) throws -> JobResults<Job> {
    try JobZone(timeZone).enter { try runInMemory(type, rows, second, arguments) }
  }

  private static func runInMemory<Job: TypedJob>(
    _ type: Job.Type, _ rows: some Sequence<Job.Row>, _ second: [Job.SecondRow],
    _ arguments: [String]
  ) throws -> JobResults<Job> {
    try JobCounter.checkDistinct(Job.counters)
    var job = try Job(arguments: arguments)
    let (keys, values) = (KeyWriter<Job.Key>(checkedMax: .max), ValueCodec<Job.Value>())
    let (memory, combine) = (try PairMemory(), combiner(of: type))
    var groups: [[UInt8]: [Job.Value]] = [:]
    let isJoin = Job.SecondRow.self != NoRow.self && JoinKeys.marks(Job.Key.self)
    let joinKeys = isJoin ? JoinKeys([]) : nil
    func emit(_ key: Job.Key, _ value: Job.Value) throws {
      var name = ByteWriter(memory.keyRegion)

      try joinKeys?.write(key, with: keys, to: &name) ?? keys.write(key, to: &name)

      let (group, copy) = (name.span.copied(), try values.copy(value, in: memory.valueRegion))
      if let combine, var total = groups.removeValue(forKey: group)?.first {
        combine(&total, copy)
        groups[group] = [total]
      } else {
        groups[group, default: []].append(copy)
      }
    }
    var results: [(key: Job.Key, value: Job.Output)] = []
    try memory.counting {
      for row in rows { try job.map(row, emit: emit) }
      joinKeys?.table = 1
      for row in second { try job.map(second: row, emit: emit) }
      for (bytes, all) in groups.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
        let length = isJoin ? JoinKeys.length(of: bytes.rawSpan, as: Job.Key.self) : bytes.count
        let key = try keys.codec.read(bytes.rawSpan.extracting(first: length))
        try keys.check(key)
        let values = SinglePass(all)
        try job.reduce(key, values) { results.append((key, $0)) }
        if values.passCount > 1 { throw MapReduceError.valuesReadTwice }
      }
    }
    try memory.checkCounters(Job.counters)
    let counts = memory.takeCounters()
    return JobResults(
      rows: results,
      counters: Dictionary(Job.counters.map { ($0.name, counts[$0.index]) }, uniquingKeysWith: +))
  }
}

/// Counts how often it is read, because the values of a job on files can be read only once.
private final class SinglePass<Value>: Sequence {
  private let values: [Value]
  private(set) var passCount = 0

  init(_ values: [Value]) { self.values = values }

  func makeIterator() -> IndexingIterator<[Value]> {
    passCount += 1
    return values.makeIterator()
  }
}

/// What a typed job gave for rows in memory.
public struct JobResults<Job: TypedJob> {
  /// The keys and their results, in the order of the output.
  public let rows: [(key: Job.Key, value: Job.Output)]
  /// The job's counters, by name.
  public let counters: [String: Int]
}

extension JobResults where Job.Key: Equatable {
  /// The results for a key.
  public subscript(key: Job.Key) -> [Job.Output] { rows.filter { $0.key == key }.map(\.value) }
}

extension ValueTree {
  /// The key or the value of a row of output, from its columns.
  fileprivate func side(_ columns: [(column: String, property: String?)], of row: Int32) throws
    -> Int32
  {
    let record = add()
    self[record].kind = .record
    for (column, property) in columns {
      guard let cell = member(column, of: row) else { throw VarintReader.malformed }
      guard let property else { return cell }
      let copy = add(property, to: record)
      let name = self[copy].name
      self[copy] = self[cell]
      self[copy].name = name
      self[copy].next = -1
    }
    return record
  }
}
