import Logging
import Synchronization

/// Wraps a log handler so that all copies of its logger share one level, which CONFIG SET changes.
struct AdjustableLogHandler: LogHandler {
  private final class SharedLevel: Sendable {
    /// The index in `levels`.
    let index = Atomic(0)
  }

  private static let levels = Logger.Level.allCases

  private var base: any LogHandler
  private let shared = SharedLevel()
  /// Loggers are values: a level that is set on one copy does not affect the others.
  private var ownLevel: Logger.Level?

  init(_ handler: any LogHandler) {
    base = handler
    // The logger filters by the shared level, and the wrapped handler must not filter again.
    base.logLevel = .trace
    setSharedLevel(handler.logLevel)
  }

  var logLevel: Logger.Level {
    get { ownLevel ?? Self.levels[shared.index.load(ordering: .relaxed)] }
    set { ownLevel = newValue }
  }

  func setSharedLevel(_ level: Logger.Level) {
    shared.index.store(Self.levels.firstIndex(of: level)!, ordering: .relaxed)
  }

  var metadata: Logger.Metadata {
    get { base.metadata }
    set { base.metadata = newValue }
  }

  var metadataProvider: Logger.MetadataProvider? {
    get { base.metadataProvider }
    set { base.metadataProvider = newValue }
  }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { base[metadataKey: key] }
    set { base[metadataKey: key] = newValue }
  }

  func log(event: LogEvent) { base.log(event: event) }
}
