import Logging
import Synchronization

/// Collects the log lines of simulated nodes until their cluster adds them to its trace.
struct TraceLog: LogHandler {
  /// Shared by all nodes of a cluster.
  final class Lines: Sendable {
    fileprivate let kept = Mutex<[String]>([])

    /// What was logged since the last time.
    func take() -> [String] { kept.withLock { exchange(&$0, with: []) } }
  }

  let label: String
  let lines: Lines
  var metadata: Logger.Metadata = [:]
  var logLevel = Logger.Level.info

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    let details = (event.metadata ?? [:]).map { " \($0.key)=\($0.value)" }.sorted().joined()
    lines.kept.withLock { $0.append("  \(label): \(event.message)\(details)") }
  }
}
