internal import CycladesReplication
internal import CycladesSupport
internal import Synchronization

/// When each task ran and where, in the format that chrome://tracing and Perfetto open.
///
/// Format: Trace Event Format, complete events ("ph": "X"), times in microseconds.
final class JobTrace: Sendable {
  private let isKept: Bool
  private let start = ContinuousClock.now
  private let events = Mutex<[Event]>([])

  private struct Event: Encodable, Sendable {
    let name: String
    let ph = "X"
    let pid = 1
    let tid: Int
    let ts: Int
    let dur: Int
  }

  /// - Parameter isKept: Whether to record events.
  init(_ isKept: Bool) { self.isKept = isKept }

  /// Time since the start.
  var now: Duration { ContinuousClock.now - start }

  func add(_ name: String, thread: Int, from: Duration) {
    guard isKept else { return }
    let event = Event(
      name: name, tid: thread, ts: Int(from / .microseconds(1)),
      dur: Int((now - from) / .microseconds(1)))
    events.withLock { $0.append(event) }
  }

  /// The events so far, in JSON.
  var text: String { try! JSON.encode(events.withLock { $0 }) + "\n" }

  /// Writes the trace at the end of a job. Errors are ignored, so that they cannot fail a finished
  /// job.
  static func keep(_ text: @autoclosure () -> String, at path: String?) {
    try? write(text(), to: path)
  }

  /// Writes a trace, unless `path` is nil.
  static func write(_ text: @autoclosure () -> String, to path: String?) throws {
    guard let path else { return }
    do { try OpenFile(creating: path, mode: 0o666).write(Array(text().utf8)) } catch let error
      as OpenFile.Failure
    {
      throw Files.failed(.output, "write trace", path, error.code)
    }
  }
}
