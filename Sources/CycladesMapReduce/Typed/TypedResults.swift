internal import CycladesReplication

extension MapReduce {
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
    try TypedDescription(type, fields: nil).check()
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
      if memory.overflow.take() { throw MapReduceError.overflow(at: key) }
    }
    var results: [(key: Job.Key, value: Job.Output)] = []
    try memory.counting {
      for row in rows { try job.map(row, emit: emit) }
      joinKeys?.table = 1
      for row in second { try job.map(second: row, emit: emit) }
      if memory.overflow.take() { throw MapReduceError.overflow }
      for (bytes, all) in groups.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
        let key = try keys.read(bytes.rawSpan, isMarked: isJoin)
        try keys.check(key)
        let values = SinglePass(all)
        try job.reduce(key, values) { results.append((key, $0)) }
        if values.passCount > 1 { throw MapReduceError.valuesReadTwice }
        if memory.overflow.take() { throw MapReduceError.overflow(at: key) }
      }
    }
    return JobResults(rows: results, counters: try memory.totals(of: Job.counters))
  }
}

extension MapReduce {
  /// Runs a job without a reduce on rows in memory, for a unit test.
  public static func run<Job: MapJob>(
    _ type: Job.Type, on rows: some Sequence<Job.Row>, arguments: [String] = [],
    timeZone: String = "UTC"
  ) throws -> JobRows<Job.Output> {
    try JobRows(TypedDescription(type), timeZone: timeZone) { emit in
      var job = try Job(arguments: arguments)
      for row in rows { try job.map(row, emit: emit) }
    }
  }

  /// Runs a join on rows in memory, for a unit test. The results are in the order of `second`, and the unmatched
  /// rows of the first table come last.
  public static func run<Job: JoinJob>(
    _ type: Job.Type, on rows: some Sequence<Job.Row>, second: some Sequence<Job.SecondRow>,
    arguments: [String] = [], timeZone: String = "UTC"
  ) throws -> JobRows<Job.Output> {
    try JobRows(TypedDescription(type), timeZone: timeZone) { emit in
      var job = try Job(arguments: arguments)
      let (keys, unmatched) = (KeyWriter<Job.Key>(checkedMax: .max), Unmatched<Job>())
      let joinKeys = JoinKeys([])
      func bytes(of key: Job.Key?) throws -> [UInt8]? {
        guard let key, !joinKeys.hasGap(in: key) else { return nil }
        try keys.check(key)
        return try keys.bytes(of: key)
      }
      let first = try rows.map { (row: $0, key: try bytes(of: job.key($0))) }
      let groups = Dictionary(grouping: first.filter { $0.key != nil }, by: \.key)
      var matched: Set<[UInt8]?> = []
      for row in second {
        let key = try bytes(of: job.key(second: row))
        guard let matches = groups[key] else {
          try unmatched.second?(&job, row, emit)
          continue
        }
        matched.insert(key)
        for match in matches { try job.join(match.row, row, emit: emit) }
      }
      for (row, key) in first where !matched.contains(key) { try unmatched.first?(&job, row, emit) }
    }
  }
}

/// What a ``MapJob`` or a ``JoinJob`` gave for rows in memory, or for actors.
public struct JobRows<Output> {
  /// The results.
  public let rows: [Output]
  /// The job's counters, by name.
  public let counters: [String: Int]

  package init(rows: [Output], counters: [String: Int]) {
    self.rows = rows
    self.counters = counters
  }

  fileprivate init(
    _ job: TypedDescription, timeZone: String, _ run: (_ emit: (Output) -> Void) throws -> Void
  ) throws {
    try job.check()
    let memory = try PairMemory()
    var rows: [Output] = []
    try JobZone(timeZone).enter { try memory.counting { try run { rows.append($0) } } }
    if memory.overflow.take() { throw MapReduceError.overflow }
    self.rows = rows
    counters = try memory.totals(of: job.counters)
  }
}

extension PairMemory {
  fileprivate func totals(of counters: [JobCounter]) throws -> [String: Int] {
    try checkCounters(counters)
    let counts = takeCounters()
    return Dictionary(counters.map { ($0.name, counts[$0.index]) }, uniquingKeysWith: +)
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

/// What a typed job gave for rows in memory, or for actors.
public struct JobResults<Job: TypedJob> {
  /// The keys and their results, in the order of the output.
  public let rows: [(key: Job.Key, value: Job.Output)]
  /// The job's counters, by name.
  public let counters: [String: Int]

  package init(rows: [(key: Job.Key, value: Job.Output)], counters: [String: Int]) {
    self.rows = rows
    self.counters = counters
  }
}

extension JobResults where Job.Key: Equatable {
  /// The results for a key.
  public subscript(key: Job.Key) -> [Job.Output] { rows.filter { $0.key == key }.map(\.value) }
}
