internal import CycladesReplication
internal import CycladesSupport

/// The driver surveys the first rows of a table. All rows are surveyed by a job: each map task emits
/// its findings under one key, and a single reduce task merges them in input order.
extension TableSurvey {
  private static let sampleRows = 2000

  private struct Findings: Codable {
    var profile: TableProfile
    var keys: [String]
    var paths: [String]
  }

  /// Reads the first rows on the calling thread.
  convenience init(sampling request: TableRequest, _ input: TableInput) throws {
    self.init(request)
    let context = try MapContext(
      sampling: input.code, input.access, windowBytes: 128 << 10,
      budget: input.configuration.memoryBytes)
    let mapper = TableMapper(context, [request], self)
    mapper.begin(InputSplit(segments: input.files.map(\.segment)))
    // A step may be a download.
    var stepsLeft = input.files.contains { S3Path($0.path) != nil } ? 4 : 32
    var isComplete = false
    while !isComplete, rowCount < Self.sampleRows, stepsLeft > 0 {
      try input.cancellation.check()
      isComplete = try !mapper.step()
      stepsLeft -= 1
    }
    endFile()
    profile.conclude(isComplete: isComplete)
  }

  /// Reads the output of a survey job.
  convenience init(_ request: TableRequest, output: [UInt8]) throws {
    self.init(request)
    try merge(output, request)
    profile.conclude(isComplete: true)
  }

  /// The findings so far. Every attempt at a task must produce the same bytes.
  fileprivate func encoded() throws -> [UInt8] {
    endFile()
    return Array(
      try JSON.encode(Findings(profile: profile, keys: keys.all, paths: paths.sorted())).utf8)
  }

  /// Adds the findings of the rows that come next.
  fileprivate func merge(_ encoded: [UInt8], _ request: TableRequest) throws {
    let later: Findings = try JSON.decode(encoded.text)
    try profile.merge(later.profile, request)
    for key in later.keys { found(key: key) }
    for path in later.paths { found(path: path) }
  }
}

extension JobCode {
  /// Surveys the only table of its setup. Every program has this job without registering it.
  static let survey = JobCode(name: "survey") { setup in
    guard let request = setup.tables.first else {
      throw MapReduceError(.protocolViolation, "the survey job has no table")
    }
    let total = TableSurvey(request)
    return TaskCode(columns: []) {
      SurveyMapper($0, request)
    } merge: { records, _, output in
      if try records.withRecords({ try total.merge($1.copied(), request) }) { return true }
      let findings = try total.encoded()
      output.text.append(findings.rawSpan)
      output.endRecord()
      return false
    }
  }
}

private final class SurveyMapper: SplitMapper {
  private let survey: TableSurvey
  private let table: TableMapper
  private let work: MapWork

  init(_ context: MapContext, _ request: TableRequest) {
    survey = TableSurvey(request)
    table = TableMapper(context, [request], survey)
    work = context.work
    work.ignoresBadRecords = true
  }

  func begin(_ split: InputSplit) { table.begin(split) }
  func step() throws -> Bool { try table.step() }

  func finish() throws {
    try table.finish()
    let findings = try survey.encoded()
    var pairs = PairWriter(work)
    pairs.value.append(findings.rawSpan)
    pairs.commit()
    try work.windowDone(records: 0, overflowed: pairs.flush())
  }
}
