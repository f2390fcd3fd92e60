import CycladesMapReduce
import CycladesSupport
import Glibc
import Synchronization

/// Shows a job's progress and summary. Unchecked: used by one thread at a time, the job's or the
/// one that waits for it, except that a launcher's notes come during progress, under `lock`.
final class MapReduceView: @unchecked Sendable {
  private let terminal = Terminal(descriptor: STDERR_FILENO)
  private let lock = Mutex(())
  private let job: String
  private let output: String
  private let cluster: String?
  /// When a cluster job last lost all workers; `nil` while it has any, and once the user was told.
  private var idleSince: ContinuousClock.Instant?
  private var isAdvised = false

  init(job: String, output: String, cluster: String?) {
    self.job = job
    self.output = output
    self.cluster = cluster
  }

  func note(_ text: String) { lock.withLock { _ in terminal.line(text) } }

  func clear() { terminal.clear() }

  /// Shown before the job starts, while stores are checked and input is copied from them.
  func showReading(_ places: String) { terminal.progress(0, "reading \(places)") }

  func show(_ progress: JobProgress) { lock.withLock { _ in draw(progress) } }

  private func draw(_ progress: JobProgress) {
    guard progress.jobsAhead == 0 else {
      return terminal.progress(0, "queued; jobs ahead: \(progress.jobsAhead)")
    }
    adviseOnWorkers(progress)
    let rate = decimal(progress.bytesPerSecond / 1e6, places: 0)
    guard !progress.isSurvey else {
      return terminal.progress(
        Double(progress.inputBytesDone) / Double(max(1, progress.inputBytes)),
        "finding column types \(progress.mapsDone)/\(progress.maps), \(progress.workers) workers, "
          + "\(rate) MB/s")
    }
    let left =
      progress.fraction < 1
      ? progress.remaining.map { ", \(decimal($0 / .seconds(1), places: 0)) s left" } ?? ""
      : ", writing the output"
    let lost = progress.workersLost == 0 ? "" : ", \(progress.workersLost) lost"
    terminal.progress(
      progress.fraction,
      "map \(progress.mapsDone)/\(progress.maps), reduce \(progress.reducesDone)/"
        + "\(progress.reduces), \(progress.workers) workers\(lost), \(progress.rowsDone) rows, "
        + "\(rate) MB/s\(left)")
  }

  /// Says how to start workers when there have been none for a second.
  private func adviseOnWorkers(_ progress: JobProgress) {
    guard let cluster, !isAdvised, progress.workers == 0 else { return idleSince = nil }
    let since = idleSince ?? .now
    idleSince = since
    guard .now - since > .seconds(1) else { return }
    isAdvised = true
    terminal.line(
      "the cluster has no workers. Start some, on any machine, with 'cyclades mapreduce "
        + "worker --cluster \(cluster)'"
    )
  }

  func finish(_ summary: JobSummary) {
    let seconds = summary.duration / .seconds(1)
    terminal.line(
      "\(job): \(summary.inputBytes.grouped) bytes of \(summary.inputFiles.grouped) files in "
        + "\(decimal(seconds, places: 2)) s "
        + "(\(decimal(summary.bytesPerSecond / 1e9, places: 2)) GB/s)"
    )
    terminal.line(
      "  map     \(summary.mapTasks) tasks, \(summary.mapAttempts) attempts, "
        + "\(summary.records.grouped) records, \(summary.pairs.grouped) pairs, "
        + "\(summary.badRecords.grouped) bad records")
    terminal.line(
      "  shuffle \(summary.shuffledRecords.grouped) records, "
        + "\(summary.shuffledBytes.grouped) bytes")
    terminal.line(
      "  reduce  \(summary.reduceTasks) tasks, \(summary.reduceAttempts) attempts, "
        + "\(summary.outputRecords.grouped) lines, \(summary.outputBytes.grouped) bytes")
    if summary.workersLost > 0 {
      terminal.line("  \(summary.workersLost) workers were lost; their tasks were rerun")
    }
    if summary.spilledBytes > 0 {
      terminal.line("  spilled \(summary.spilledBytes.grouped) bytes")
    }
    for (name, count) in summary.counters.sorted(by: { $0.key < $1.key }) {
      terminal.line("  counter \(name): \(count.grouped)")
    }
    terminal.line("  output  \(output)")
  }
}

extension JobSummary {
  /// The summary as one line of JSON.
  func json(job: String, output: String) throws -> String {
    struct Line: Encodable {
      let job, output: String
      let seconds: Double
      let counters: [String: Int]
      let inputFiles, inputBytes, mapTasks, mapAttempts, reduceTasks, reduceAttempts,
        workersLost: Int
      let records, badRecords, pairs, shuffledRecords, shuffledBytes: Int
      let outputRecords, outputBytes, spilledBytes: Int
    }
    return try JSON.encode(
      Line(
        job: job, output: output, seconds: (duration / .microseconds(1)).rounded() / 1e6,
        counters: counters,
        inputFiles: inputFiles, inputBytes: inputBytes, mapTasks: mapTasks,
        mapAttempts: mapAttempts,
        reduceTasks: reduceTasks, reduceAttempts: reduceAttempts, workersLost: workersLost,
        records: records, badRecords: badRecords, pairs: pairs, shuffledRecords: shuffledRecords,
        shuffledBytes: shuffledBytes, outputRecords: outputRecords, outputBytes: outputBytes,
        spilledBytes: spilledBytes))
  }
}
