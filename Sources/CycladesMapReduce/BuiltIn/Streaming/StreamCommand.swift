internal import CycladesReplication
internal import CycladesTransport
import Glibc

/// One run of a mapper, combiner or reducer, by the contract of Hadoop Streaming.
final class StreamCommand {
  let process: PipedProcess
  private let title: String
  private let memory: PairMemory
  /// The last lines of standard error that are not reports.
  private var log: [String] = []
  /// The start of the output that is known to have no line end.
  private var searched = 0

  private static let counterLimit = 120
  /// With pipefail, a command that fails in the middle of a pipeline fails the attempt too.
  private static let shell =
    Files.status("/bin/bash") != nil ? ["/bin/bash", "-o", "pipefail"] : ["/bin/sh"]
  /// In `sort | head`, SIGPIPE ends sort although nothing has failed.
  private static let prelude =
    shell.count == 1
    ? ""
    : #"trap 'set -- $? "${PIPESTATUS[@]}"; if [[ $1 = 141 && $# -gt 2 && ${!#} = 0 ]]; then "#
      + #"for code; do ((code % 141 == 0)) || exit $code; done; exit 0; fi' EXIT; "#

  /// It runs in the driver's working folder, if this machine has that.
  init(
    _ role: String, _ command: String, _ setup: JobSetup, _ memory: PairMemory, file: String? = nil
  ) throws {
    title = "the \(role) \(command.utf8.excerpt(100))"
    self.memory = memory
    let (name, job) = (setup.attempt, "\(setup.attempt.job)_0001")
    let number = String(repeating: "0", count: max(0, 6 - "\(name.map)".count)) + "\(name.map)"
    let task = "\(job)_\(role == "reducer" ? "r" : "m")_\(number)"
    var variables = [
      "mapreduce_job_id": "job_\(job)", "mapreduce_task_id": "task_\(task)",
      "mapreduce_task_attempt_id": "attempt_\(task)_\(name.attempt)",
      "mapreduce_task_partition": "\(name.map)",
      "mapreduce_task_ismap": "\(role != "reducer")",
      "mapreduce_job_reduces": "\(setup.partitions)",
    ]
    for name in ["mapreduce_map_input_file", "map_input_file"] { variables[name] = file }
    process = try PipedProcess(
      Self.shell + [
        "-c", Self.prelude + "cd \"$1\" 2>/dev/null; shift; \(command)", role, setup.workingFolder,
      ],
      variables: variables)
  }

  var wantsInput: Bool { !process.endsInput && process.input.count < 256 << 10 }

  /// Sends `key TAB value`. A value is stored with its tab, if its line had one.
  func send(_ key: RawSpan, _ value: RawSpan) { Self.append(key, value, to: &process.input) }

  private static func append(_ key: RawSpan, _ value: RawSpan, to input: inout [UInt8]) {
    input.append(span: key)
    if value.isEmpty { input.append(.tab) } else { input.append(span: value) }
    input.append(.lineFeed)
  }

  /// Moves bytes, and calls `body` with the key and value of each line of output. Returns false
  /// when the command has succeeded and its input has ended.
  func step(_ body: (_ key: RawSpan, _ value: RawSpan) throws -> Void) throws -> Bool {
    process.pump()
    let termination = process.termination
    try readReports(isLast: termination != nil)
    if let termination, termination != .exited(0) { throw failure(termination) }
    let end =
      termination != nil
      ? process.output.count
      : process.output[searched...].lastIndex(of: .lineFeed).map { $0 + 1 } ?? 0
    let lines = Array(process.output[..<end])
    process.output.removeFirst(end)
    searched = process.output.count
    guard searched <= TableLimit.rowBytes else {
      throw MapReduceError(
        .job, "\(title) wrote a line of more than \(TableLimit.rowBytes >> 20) MiB")
    }
    try lines.rawSpan.forEachLine {
      let line = $0.withoutCarriageReturn
      let tab = line.firstOffset(of: UInt8.tab) ?? line.byteCount
      try body(line.extracting(first: tab), line.extracting(droppingFirst: tab))
    }
    guard termination != nil, process.endsInput else { return true }
    _ = writeAll(Array(log.map { $0 + "\n" }.joined().utf8), to: STDERR_FILENO)
    return false
  }

  private func readReports(isLast: Bool) throws {
    let errors = process.errors
    let end = isLast || errors.count > 1 << 20 ? errors.count : errors.lastIndex(of: .lineFeed) ?? 0
    process.errors.removeFirst(end)
    for line in errors[..<end].split(separator: .lineFeed).map({ $0.prefix(1000).text.trimmed }) {
      let prefix = "reporter:counter:"
      let parts = line.dropFirst(prefix.count).split(separator: ",").map(\.trimmed)
      if line.hasPrefix(prefix), parts.count == 3, let amount = Int(parts[2]) {
        memory.namedCounters["\(parts[0]).\(parts[1])", default: 0] &+= amount
      } else if !line.hasPrefix("reporter:status:") {
        log = log.suffix(19) + [line]
      }
    }
    guard memory.namedCounters.count <= Self.counterLimit else {
      throw MapReduceError(.job, "\(title) reported more than \(Self.counterLimit) counters")
    }
  }

  private func failure(_ termination: ChildProcess.Termination) -> AttemptFailed {
    let how =
      switch termination {
      case .exited(let code): "exited with code \(code)"
      case .signalled(let signal): "was killed by signal \(signal)"
      }
    let errors =
      log.isEmpty ? "" : "; its standard error ends with: \(log.joined(separator: " | "))"
    return AttemptFailed(reason: MapReduceError(.job, "\(title) \(how)\(errors)"))
  }
}
