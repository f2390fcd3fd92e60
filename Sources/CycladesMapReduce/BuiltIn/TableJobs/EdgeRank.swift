internal import CycladesReplication

extension JobStages {
  /// Whether the input may be lines of "page TAB rank TAB links", whose second column is no page.
  package func mayHaveRanks() throws -> Bool {
    let split = InputSplit(segments: try InputFiles.find(final.inputs).map(\.segment))
    let members = SplitMembers(split, InputAccess(encoding: final.encoding, readsTables: true))
    while let member = try members.next() {
      if member.parquet != nil { return false }
      try member.stream.peek(InputDecoder.headBytes)
      let lines = member.stream.head.split { $0 == .lineFeed || $0 == .carriageReturn }
        .filter { $0.first != UInt8(ascii: "#") }.map {
          $0.split(separator: .tab, omittingEmptySubsequences: false)
        }
      guard let first = lines.first else { continue }
      let hasHeader = first.count > 1 && Double(first[1].text) == nil
      return (!hasHeader || final.badRecordLimit > 0) && lines.contains { $0.count > 2 }
    }
    return false
  }

  /// `pagerank` on an edge list. The ranks add up to 1: a page without links passes its rank to
  /// all.
  package func pageRank(from: String?, to: String?, damping: Double, rounds: Int) throws
    -> JobSummary
  {
    guard (0..<1).contains(damping) else {
      throw MapReduceError(.usage, "--damping must be at least 0 and below 1")
    }
    let note = final.note
    var first = try intermediate(LinkLists(from: from, to: to)) { $0.format = .pairs }
    let badRecords =
      first.badRecords > 0 ? try Files.readOutput(OutputLayout.bad, in: previous ?? "") : nil
    final.table = TableOptions()
    let pages = Double(max(1, first.outputRecords))
    let partitions = first.outputBytes < 1 << 20 ? 1 : final.partitions
    var dangling = Double(first.counters[LinkLists.dangling.name] ?? 0) / pages
    var (round, change) = (0, 1.0)
    while round < rounds, change > 1e-9 {
      let step = RankRound(
        damping: damping, base: (1 - damping + damping * dangling) / pages,
        unit: round == 0 ? 1 / pages : 1)
      let counters = try intermediate(step) { [previous] in
        ($0.inputs, $0.format, $0.partitions) = ([previous ?? ""], .pairs, partitions)
      }.counters
      dangling = Double(counters[RankRound.dangling.name] ?? 0) / RankRound.counterScale
      change = Double(counters[RankRound.change.name] ?? 0) / RankRound.counterScale
      round += 1
    }
    if change > 1e-6 {
      note("stopped after \(rounds) rounds, before the ranks settled; see --rounds")
    }
    var job = try final.running(RankTable())
    job.inputs = [previous ?? ""]
    job.tableOutput = job.tableOutput ?? TableOutput(job.format == .jsonLines ? .jsonLines : .csv)
    let last = try run(job)
    if let badRecords { try Files.writeOutput(badRecords, as: OutputLayout.bad, in: job.output) }
    (first.outputRecords, first.outputBytes, first.counters["rounds"]) = (
      last.outputRecords, last.outputBytes, round
    )
    return timed(first)
  }
}

/// A rank, and for a page's own record its links, each with a 32-bit length.
struct RankedPage: JobValue, HasStoredType {
  static let storedType = StoredType.double

  var rank: Double
  var links: [UInt8]?

  init(rank: Double, links: [UInt8]? = nil) { (self.rank, self.links) = (rank, links) }

  init(decoding bytes: RawSpan) {
    rank = Double(bitPattern: bytes.word(at: 0))
    links = bytes.byteCount > 8 ? bytes.extracting(droppingFirst: 9).copied() : nil
  }

  func encode(into output: inout ByteWriter) {
    output.append(littleEndian: rank.bitPattern)
    guard let links else { return }
    output.append(0)
    output.append(bytes: links)
  }

  func writeText(into output: inout ByteWriter) {
    output.append(BigDecimal(rank)?.description ?? "")
  }
  func writeJSON(into output: inout ByteWriter) { writeText(into: &output) }
}

/// Gathers the links of each page. An edge counts once, however often it is listed.
struct LinkLists: TableJob {
  static let name = "pagerank.links"
  static let dangling = JobCounter(0, "pages without links")
  static var counters: [JobCounter] { [dangling] }
  static var order: OutputOrder { .sorted }
  static var rowFormat: TableOutput.Format? { nil }

  let from: String?
  let to: String?

  var tables: [TableRequest] {
    var request = TableRequest([from ?? "1", to ?? "2"])
    request.prefersLikelyNames = from == nil && to == nil
    request.likelyNames = ["source", "target", "src", "dst", "from", "to", "origin", "destination"]
    return [request]
  }

  func task(_ setup: JobSetup) throws -> TaskCode {
    try setup.tables[0].checkSingle(0..<2)
    return TaskCode(columns: []) {
      TableMapper($0, setup.tables, EdgeMapper($0.work))
    } merge: { groups, _, output in
      guard try groups.nextGroup() else { return false }
      var (seen, links) = (Set<[UInt8]>(), [UInt8]())
      while try groups.nextValue() {
        let link = groups.withValue { $0.copied() }
        guard !link.isEmpty, seen.insert(link).inserted else { continue }
        links += (0..<4).map { UInt8(truncatingIfNeeded: link.count >> (8 * $0)) } + link
      }
      if links.isEmpty { output.count(Self.dangling) }
      try groups.withKey {
        try output.write(ByteString.self, $0, RankedPage(rank: 1, links: links))
      }
      return true
    }
  }
}

/// Emits each edge under its source, and its target as a page.
private final class EdgeMapper: BatchMapper {
  private let work: MapWork

  init(_ work: MapWork) { self.work = work }

  func map(_ batch: TableBatch) throws {
    let row = batch.row
    let ends = row.request.columns.map(batch.index)
    ends.forEach(batch.requireCells)
    // Stored numbers of different types print differently, as 1 and 1.0 do.
    let types = row.request.columns.map { row.request.profile[$0] }
    let areUnlike =
      types[0].stored != types[1].stored || types.contains { $0.isWidened || $0.isMixed }
    let fractional = ends.filter {
      areUnlike && [.float, .decimal].contains(batch.types[$0]?.kind)
    }
    var pairs = PairWriter(work)
    batch.visit(0..<batch.rows.count) { _ in
      for index in fractional {
        guard let number = BigDecimal(row[index].copied()) else { continue }
        try row.replace(index) { $0.append(number.trimmed.description) }
      }
      for index in ends where row[index].isEmpty { throw row.fault(index, "is not a page") }
      pairs.add(row[ends[0]], row[ends[1]])
      pairs.add(row[ends[1]], RawSpan())
    }
    try work.windowDone(records: 0, overflowed: pairs.flush())
  }
}

/// One step of the power iteration.
struct RankRound: ReducingJob, JobStep {
  static let name = "pagerank.round"
  static let records = RecordFormat.lengthPrefixed
  /// Sums of ranks, in fixed point.
  static let dangling = JobCounter(0, "rank of pages without links")
  static let change = JobCounter(1, "change of ranks")
  static let counterScale = Double(1 << 60)
  static var counters: [JobCounter] { [dangling, change] }

  let damping: Double
  /// The rank that every page gets without a link.
  let base: Double
  /// The factor for the ranks that are read. `LinkLists` cannot know the number of pages.
  let unit: Double

  func map(_ record: RawSpan, into output: inout Emitter<ByteString, RankedPage>) {
    _ = record.withPair { name, value in
      var page = RankedPage(decoding: value)
      page.rank *= unit
      output.emit(name, page)
      let links = value.extracting(droppingFirst: 9)
      var count = 0.0
      links.forEachRecord({ prefixedRecord($0, $1) }, { _ in count += 1 })
      links.forEachRecord(
        { prefixedRecord($0, $1) }, { output.emit($0, RankedPage(rank: page.rank / count)) })
    }
  }

  func reduce(_: ByteString, _ values: inout Values<RankedPage>, into output: inout ReduceOutput)
    throws
  {
    var (page, shares) = (RankedPage(rank: 0), 0.0)
    while let value = try values.next() {
      if value.links == nil { shares += value.rank } else { page = value }
    }
    let rank = base + damping * shares
    output.count(Self.change, by: Int(abs(rank - page.rank) * Self.counterScale))
    if page.links == [] { output.count(Self.dangling, by: Int(rank * Self.counterScale)) }
    output.emit(RankedPage(rank: rank, links: page.links))
  }
}

/// Writes the pages with their ranks.
struct RankTable: SortingJob, JobStep {
  static let name = "pagerank.ranks"
  static let records = RecordFormat.lengthPrefixed
  static let order = OutputOrder.total
  static let columns = (key: "page", value: "rank")

  func map(_ record: RawSpan, into output: inout Emitter<ByteString, RankedPage>) {
    _ = record.withPair { output.emit($0, RankedPage(decoding: $1.extracting(first: 8))) }
  }
}
