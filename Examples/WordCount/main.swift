import CycladesMapReduce

struct Words: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "words"
  static let records = RecordFormat.text

  init(arguments: [String]) {}

  func map(_ text: RawSpan, into output: inout Emitter<ByteString, Int>) {
    text.forEachWord { word in output.emit(word, 1) }
  }
}

var jobs = JobRegistry()
jobs.register(Words.self)
// The arguments select the role: submit a job, be a worker, or be a node of a cluster.
await JobProgram.run(jobs: jobs)
