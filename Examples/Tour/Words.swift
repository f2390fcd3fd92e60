import CycladesMapReduce
import Foundation
import Logging

/// Counts what stands between ASCII white space. The C core combines, shuffles and merges the pairs.
struct Words: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "words"
  static let records = RecordFormat.text

  init(arguments: [String]) {}

  func map(_ text: RawSpan, into output: inout Emitter<ByteString, Int>) {
    text.forEachWord { word in output.emit(word, 1) }
  }
}

/// Runs the job. Its counts must add up to the words that the map tasks saw.
func countWords(of files: [String], in workspace: Workspace) throws {
  var jobs = JobRegistry()
  jobs.register(Words.self)
  var job = JobConfiguration(job: Words.name, inputs: files, output: workspace.folder + "/words")
  job.spillFolder = workspace.folder
  var nextReport = Duration.seconds(2)
  let summary = try MapReduce.run(job, jobs: jobs, logger: Logger(label: "words")) { progress in
    guard progress.elapsed > nextReport else { return }
    nextReport = progress.elapsed + .seconds(2)
    show("\(Int(progress.fraction * 100)) % done")
  }
  for warning in summary.warnings { show("Warning: \(warning)") }
  show("Read \(summary.inputBytes) bytes of \(files.joined(separator: ", "))")
  if files.contains(where: { (try? FileManager.default.contentsOfDirectory(atPath: $0)) != nil }) {
    show("\(summary.inputFiles) files; names in folders that begin with . or _ are skipped")
  }

  var total = 0
  var top: [(count: Int, word: String)] = []
  try forEachCount(in: job.output) { word, count in
    total += count
    if top.count == 5 && (-count, word) > (-top[4].count, top[4].word) { return }
    top.append((count, word))
    top = Array(top.sorted { (-$0.count, $0.word) < (-$1.count, $1.word) }.prefix(5))
  }
  for (count, word) in top { show("\(count) × \(String(word.prefix(60)).debugDescription)") }
  if top.contains(where: { $0.word.contains("\u{FFFD}") }) {
    show("\u{FFFD} stands for bytes that are not UTF-8. They were counted as they are.")
  }
  try check(
    total == summary.pairs,
    "the counts of \(summary.outputRecords) distinct words add up to the \(summary.pairs) words read"
  )
}

/// Reads a job's part files, which have a line of word, tab and count for each word.
private func forEachCount(in folder: String, _ body: (String, Int) -> Void) throws {
  for name in try FileManager.default.contentsOfDirectory(atPath: folder)
  where name.hasPrefix("part-") {
    let text = String(
      decoding: try Data(contentsOf: URL(filePath: "\(folder)/\(name)")), as: UTF8.self)
    for line in text.split(separator: "\n") {
      guard let tab = line.lastIndex(of: "\t"), let count = Int(line[tab...].dropFirst()) else {
        throw Failure("\(name) has a line without a count: \(line.debugDescription)")
      }
      body(String(line[..<tab]), count)
    }
  }
}
