package import CycladesTransport
package import Logging

/// Resolves `HOST:PORT` strings for a reactor without blocking it, and again as results age.
///
/// A container's name has no address until it runs, and a different one after each start.
package final class NameResolver {
  package typealias Resolution = Result<SocketAddress, TransportError>
  /// Looks up a name, and calls back on the reactor's thread.
  package typealias Lookup = (String, @escaping (Resolution) -> Void) -> Void

  private struct Entry {
    var resolution: Resolution?
    /// When the last lookup ended; `nil` while one runs.
    var resolvedAt: Instant?
  }

  private let reactor: Reactor
  private let lookUp: Lookup
  private var entries: [String: Entry] = [:]

  private static let refreshInterval = Duration.seconds(2)
  private static let retention = Duration.seconds(60)

  /// - Parameter lookUp: Replaces the system's resolver in simulations.
  package init(_ reactor: Reactor, lookUp: Lookup? = nil) {
    self.reactor = reactor
    self.lookUp = lookUp ?? { [mailbox = reactor.mailbox] in Self.lookUp($0, mailbox, $1) }
  }

  /// The latest result for a name; `nil` before the first. Begins a lookup if one is due.
  package func resolve(_ name: String) -> Resolution? {
    let now = reactor.now
    if let entry = entries[name] {
      guard let resolvedAt = entry.resolvedAt, now - resolvedAt >= Self.refreshInterval else {
        return entry.resolution
      }
    }
    entries = entries.filter { $0.value.resolvedAt.map { now - $0 < Self.retention } ?? true }
    entries[name, default: Entry()].resolvedAt = nil
    lookUp(name) { [weak self] resolution in
      guard let self else { return }
      entries[name] = Entry(resolution: resolution, resolvedAt: reactor.now)
    }
    return entries[name]?.resolution
  }

  /// Resolves a name on a thread of its own, picking the address that a node would listen on.
  package static func resolve(_ name: String) async -> Resolution {
    await withCheckedContinuation { caller in lookUp(name) { caller.resume(returning: $0) } }
  }

  /// How long a node waits for its own name. Kubernetes may publish a new pod's late, and then caches
  /// the failure for 30 seconds.
  @TaskLocal package static var ownNameTimeout = Duration.seconds(40)

  /// Resolves this node's own name, and retries while it is unknown, unless the task is cancelled.
  package static func resolve(own name: String, logger: Logger) async -> Resolution {
    let deadline = ContinuousClock.now + ownNameTimeout
    var isFirst = true
    while true {
      let resolution = await resolve(name)
      guard case .failure(let error) = resolution, error.code == .addressUnresolved, .now < deadline
      else { return resolution }
      if exchange(&isFirst, with: false) {
        logger.notice(
          "waiting for this node's own name to resolve",
          metadata: ["address": "\(name)", "at.most": "\(ownNameTimeout)"])
      }
      guard (try? await Task.sleep(for: .milliseconds(500))) != nil else { return resolution }
    }
  }

  private static func lookUp(
    _ name: String, _ mailbox: Mailbox, _ done: @escaping (Resolution) -> Void
  ) {
    let receiver = Receiver(done)
    lookUp(name) { resolution in mailbox.post { _ in receiver.take()?(resolution) } }
  }

  private static func lookUp(_ name: String, done: @escaping @Sendable (Resolution) -> Void) {
    let lookUp: @Sendable () -> Void = {
      done(Result { () throws(TransportError) in try SocketAddress(parsing: name) })
    }
    // Blocking is better than never resolving.
    if !startThread(name: "resolver", lookUp) { lookUp() }
  }
}
