import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Glibc
import Logging

/// Writes each message to standard error as one line of JSON, with its metadata as string fields.
struct JSONLogHandler: LogHandler {
  let label: String
  var logLevel = Logger.Level.info
  var metadata: Logger.Metadata = [:]

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) {
    var fields = metadata.merging(event.metadata ?? [:]) { $1 }.mapValues(\.description)
    if let error = event.error { fields["error"] = "\(error)" }
    fields["time"] = Date.ISO8601FormatStyle(includingFractionalSeconds: true).format(Date())
    fields["level"] = event.level.rawValue
    fields["logger"] = label
    fields["message"] = event.message.description
    guard let line = try? JSON.encode(fields) else { return }
    writeAll(line + "\n", to: STDERR_FILENO)
  }
}

extension Logger {
  /// Prints a line, or logs it if the log is JSON: collectors read both streams as one.
  package func announce(_ line: String) {
    if handler is JSONLogHandler {
      notice("\(line)")
    } else {
      writeAll(line + "\n", to: STDOUT_FILENO)
    }
  }
}
