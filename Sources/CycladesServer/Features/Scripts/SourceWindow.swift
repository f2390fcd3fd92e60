import CycladesReplication
import CycladesTransport
import DequeModule

/// Backpressure on the sources that calls by name have in flight, per shard.
///
/// A hundred bytes of EVALSHA can stand for hundreds of kilobytes. Clients cannot know that, so
/// their calls wait here before the shard would refuse them as overloaded.
final class SourceWindow: IterationFeature {
  private struct Call {
    weak var client: ClientConnection?
    let sequence: UInt64
    let byteCount: Int

    var isPending: Bool {
      guard let client, client.isRegistered, case .one = client.replies.expectation(of: sequence)
      else { return false }
      return true
    }
  }

  private struct Load {
    /// In the order of submission, which is nearly that of completion.
    var calls: Deque<Call> = []
    var byteCount = 0
    var waiters: Deque<() -> Void> = []

    mutating func dropCompleted() {
      while calls.first?.isPending == false { byteCount -= calls.removeFirst().byteCount }
    }
  }

  private let cluster: ClusterView
  private var loads: [Destination: Load] = [:]
  private var hasWaiters = false

  /// Sources below this size add little to a command.
  private static let sourceBytesMin = 1024
  private var bytesMax: Int { (16 << 20) / cluster.share.count }

  init(_ cluster: ClusterView) { self.cluster = cluster }

  /// Pauses a client's command while the window is full. Returns whether it paused.
  func pauses(_ client: ClientConnection, byteCount: Int, to destination: Destination) -> Bool {
    guard byteCount >= Self.sourceBytesMin else { return false }
    loads[destination]?.dropCompleted()
    // End the last wait, so that a client waits again if others have filled the window first.
    _ = client.pausesForLookup(unless: true) { _ in }
    return client.pausesForLookup(unless: loads[destination]?.byteCount ?? 0 < bytesMax) {
      loads[destination]?.waiters.append($0)
      hasWaiters = true
    }
  }

  /// Records a submitted command.
  func began(
    _ sequence: UInt64, of client: ClientConnection, byteCount: Int, to destination: Destination
  ) {
    guard byteCount >= Self.sourceBytesMin else { return }
    let call = Call(client: client, sequence: sequence, byteCount: byteCount)
    loads[destination, default: Load()].calls.append(call)
    loads[destination]?.byteCount += byteCount
  }

  // MARK: - Feature

  func iterationEnding() {
    guard hasWaiters else { return }
    hasWaiters = false
    for destination in loads.keys.sorted() {
      loads[destination]?.dropCompleted()
      guard let waiters = loads[destination]?.waiters, !waiters.isEmpty else { continue }
      guard loads[destination]?.byteCount ?? 0 < bytesMax / 2 else {
        hasWaiters = true
        continue
      }
      loads[destination]?.waiters = []
      cluster.reactor.schedule(after: .zero) { for resume in waiters { resume() } }
    }
  }

  func release() { loads = [:] }
}
