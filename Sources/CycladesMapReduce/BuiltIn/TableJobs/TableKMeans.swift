extension JobStages {
  /// `kmeans --k`: clusters rows by their numeric columns, or by `columns`.
  ///
  /// The first centres come from k-means++ on a sample. Rounds over all rows then move them until
  /// they stay.
  package func kMeans(k: Int, columns: [String], rounds: Int) throws -> JobSummary {
    guard (1...10_000).contains(k) else { throw MapReduceError(.usage, "--k must be 1 to 10000") }
    let note = final.note
    func numbers(_ lines: some Sequence<String>) -> [[Double]] {
      lines.map { $0.split(separator: ",").compactMap { Double($0) } }
    }
    _ = try intermediate(PointSample(columns: columns, count: max(2000, 5 * k))) {
      $0.partitions = 1
    }
    var step = KMeansRound(columns: columns, centres: try Centres.seed(k, from: numbers(lines())))
    var (round, hasSettled) = (1, false)
    while round < rounds, !hasSettled {
      _ = try intermediate(step) { $0.partitions = 1 }
      let next = try numbers(lines().suffix(k)).map { Array($0.dropFirst(2)) }
      hasSettled = next == step.centres
      step.centres = next
      round += 1
    }
    if !hasSettled {
      note("stopped after \(rounds) rounds, before the centres settled; see --rounds")
    }
    var job = try final.running(step)
    job.partitions = 1
    return timed(try run(job))
  }
}

/// Seeding and distances, in memory.
enum Centres {
  static func distance(_ a: [Double], _ b: [Double]) -> Double {
    var sum = 0.0
    for index in a.indices { sum += (a[index] - b[index]) * (a[index] - b[index]) }
    return sum
  }

  static func nearest(to point: [Double], of centres: [[Double]]) -> Int {
    var best = (index: 0, distance: Double.infinity)
    for index in centres.indices {
      let distance = distance(point, centres[index])
      if distance < best.distance { best = (index, distance) }
    }
    return best.index
  }

  /// Greedy k-means++ (Arthur and Vassilvitskii 2007): each centre is the best of several draws.
  /// The draws are fixed, so the result depends only on the points.
  static func seed(_ k: Int, from points: [[Double]]) throws -> [[Double]] {
    guard points.count >= k else {
      throw MapReduceError(
        .input, "--k is \(k), but the input has only \(points.count) different points")
    }
    var (centres, draw) = ([points[0]], 0.0)
    var distances = points.map { distance($0, points[0]) }
    while centres.count < k {
      let total = distances.reduce(0, +)
      var best: (point: Int, distances: [Double], cost: Double)?
      for _ in 0..<(k > 100 ? 2 : 10) {
        // Multiples of the golden ratio cover the unit interval evenly.
        draw = (draw + 0.618_033_988_749_895).truncatingRemainder(dividingBy: 1)
        var left = draw * total
        let point =
          distances.firstIndex {
            left -= $0
            return left < 0
          } ?? centres.count
        let nearer = zip(points, distances).map { min(distance($0, points[point]), $1) }
        let cost = nearer.reduce(0, +)
        if best.map({ cost < $0.cost }) ?? true { best = (point, nearer, cost) }
      }
      guard let best else { break }
      centres.append(points[best.point])
      distances = best.distances
    }
    return centres.sorted { $0.lexicographicallyPrecedes($1) }
  }
}

private let incomplete = JobCounter(0, "rows with a missing coordinate")

/// Reads each row as a point, and emits what it has gathered at the end of the task.
private final class PointMapper: BatchMapper {
  private let work: MapWork
  private let take: ([Double]) -> Void
  private let emit: (inout PairWriter) -> Void
  private var point: [Double] = []

  init(
    _ work: MapWork, take: @escaping ([Double]) -> Void, emit: @escaping (inout PairWriter) -> Void
  ) {
    (self.work, self.take, self.emit) = (work, take, emit)
  }

  static func tables(_ columns: [String]) -> [TableRequest] {
    [TableRequest(columns, extra: columns.isEmpty ? .numeric : .nothing)]
  }

  func map(_ batch: TableBatch) {
    let (rows, request) = (batch.rows, batch.row.request)
    let cells = (request.columns + request.extraColumns).map(batch.index)
    let columns = cells.map { index in
      let column = rows.convert(batch.numbers(index), to: .double)
      // What overflows is infinite, and is rejected below.
      _ = rows.takeIrregular()
      let before = rows.select()
      rows.keep(nulls: false, of: column)
      work.memory.count(incomplete, before - rows.select())
      return column
    }
    batch.visit(0..<rows.count) { row in
      point.removeAll(keepingCapacity: true)
      for index in columns.indices { point.append(columns[index].double(row)) }
      guard let large = point.firstIndex(where: { abs($0) >= 1e150 }) else { return take(point) }
      batch.requireCells(cells[large])
      throw batch.row.fault(cells[large], "is too large to square")
    }
  }

  func flush(isLast: Bool) throws {
    guard isLast else { return }
    var pairs = PairWriter(work)
    emit(&pairs)
    try work.windowDone(records: 0, overflowed: pairs.flush())
  }
}

/// Writes the `count` different points with the least hashes, which are a uniform sample.
struct PointSample: TableJob {
  static let name = "kmeans.sample"
  static var counters: [JobCounter] { [incomplete] }
  static var rowFormat: TableOutput.Format? { nil }
  static var ignoresOrder: Bool { true }

  let columns: [String]
  let count: Int

  var tables: [TableRequest] { PointMapper.tables(columns) }

  func task(_ setup: JobSetup) throws -> TaskCode {
    guard !columns.isEmpty || !setup.tables[0].extraColumns.isEmpty else {
      throw MapReduceError(.input, "the input has no column of numbers; name some with --columns")
    }
    var (sample, threshold, written) = ([UInt64: [Double]](), UInt64.max, 0)
    return TaskCode(columns: []) { context in
      let mapper = PointMapper(context.work) { point in
        let hash = point.reduce(1) { mix(mix($0, $1.bitPattern).byteSwapped, 0).byteSwapped }
          .byteSwapped
        guard hash <= threshold else { return }
        sample[hash] = point
        guard sample.count > 2 * count else { return }
        threshold = sample.keys.sorted()[count]
        sample = sample.filter { $0.key <= threshold }
      } emit: { pairs in
        for (hash, point) in sample {
          pairs.key.append(littleEndian: hash.byteSwapped)
          pairs.value.append(point.map(\.description).joined(separator: ",") + "\n")
          pairs.commit()
        }
      }
      return TableMapper(context, setup.tables, mapper)
    } merge: { groups, _, output in
      guard written < count, try groups.nextGroup(), try groups.nextValue() else { return false }
      groups.withValue { output.text.append($0) }
      output.endRecord()
      written += 1
      return true
    }
  }
}

/// One round of Lloyd's algorithm, into one part. A centre without points stays where it is.
struct KMeansRound: TableJob {
  static let name = "kmeans.round"
  static var counters: [JobCounter] { [incomplete] }

  let columns: [String]
  var centres: [[Double]]

  var tables: [TableRequest] { PointMapper.tables(columns) }

  func task(_ setup: JobSetup) -> TaskCode {
    let rows = setup.writer(
      ["cluster", "count"].map { OutputColumn(name: $0, type: .integer) }
        + (setup.tables[0].columns + setup.tables[0].extraColumns).map {
          OutputColumn(name: $0, type: .double)
        })
    // For each centre the number of its points, then the sums of their coordinates.
    let width = rows.columns.count - 1
    var sums = [Double](repeating: 0, count: centres.count * width)
    return TaskCode(columns: rows.columns) { context in
      let mapper = PointMapper(context.work) { point in
        let start = Centres.nearest(to: point, of: centres) * width
        sums[start] += 1
        for index in point.indices { sums[start + 1 + index] += point[index] }
      } emit: { pairs in
        for sum in sums { pairs.value.append(littleEndian: sum.bitPattern) }
        pairs.commit()
      }
      return TableMapper(context, setup.tables, mapper)
    } merge: { records, _, output in
      let more = try records.withRecords { _, value in
        for index in sums.indices { sums[index] += Double(bitPattern: value.word(at: 8 * index)) }
      }
      for cluster in centres.indices where !more {
        let count = sums[cluster * width]
        let centre =
          count == 0 ? centres[cluster] : (1..<width).map { sums[cluster * width + $0] / count }
        let cells =
          [cluster, Int(count)].map { BigDecimal(Int128($0), scale: 0) }
          + centre.compactMap { BigDecimal($0) }
        for (column, cell) in cells.enumerated() {
          rows.write(
            column, bytes: Array(cell.description.utf8), isLiteral: true, into: &output.text)
        }
        rows.end(&output.text)
        output.endRecord()
      }
      return more
    }
  }
}
