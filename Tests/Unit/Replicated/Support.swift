import CycladesSupport
import CycladesReplicated
import CycladesTransport
import FoundationEssentials
import Logging
import Synchronization

/// Configurations on loopback, with folders that go away with the test.
final class Nodes: Sendable {
  let folder = FileManager.default.temporaryDirectory.appending(path: "nodes-\(UUID())").path
  let peers: [NodeID: String]
  let log = Alarms()
  private let cluster: String

  init(_ count: Int, cluster: String = "test") throws {
    self.cluster = cluster
    peers = Dictionary(
      uniqueKeysWithValues: try freePorts(count).enumerated().map {
        (NodeID(UInt32($0.offset + 1)), "localhost:\($0.element)")
      })
  }

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  /// The configuration of a node that knows the nodes up to `last`.
  subscript(node: NodeID, knowing last: NodeID = 9) -> ReplicatedConfiguration {
    var configuration = ReplicatedConfiguration(
      cluster: cluster, node: node, peers: peers.filter { $0.key <= last },
      directory: "\(folder)/\(cluster)/\(node)")
    configuration.requestTimeout = .seconds(60)
    configuration.logger = Logger(label: "test") { [log] _ in log }
    return configuration
  }
}

/// Collects the messages of warnings and errors.
final class Alarms: LogHandler {
  private let messages = Mutex<[String]>([])

  func has(_ part: String) -> Bool { messages.withLock { $0.contains { $0.contains(part) } } }

  var metadata: Logger.Metadata {
    get { [:] }
    set {}
  }

  var logLevel: Logger.Level {
    get { .warning }
    set {}
  }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { nil }
    set {}
  }

  func log(event: LogEvent) { messages.withLock { $0.append("\(event.message)") } }
}

func failure(of body: () async throws -> Void) async -> ReplicationError? {
  do { try await body() } catch { return error as? ReplicationError }
  return nil
}

/// Polls a condition. The suite's time limit ends the wait.
func wait(until condition: () async throws -> Bool) async throws {
  while try await !condition() { try await Task.sleep(for: .milliseconds(10)) }
}
