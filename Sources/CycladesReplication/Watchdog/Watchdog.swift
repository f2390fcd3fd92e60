import CycladesPaxos
import CycladesTransport
import Logging
import Synchronization

/// Sends a host's heartbeats while its reactor is *stalled*: computing, but late for its tick.
///
/// It runs on a thread of its own and only samples the reactor's tick and CPU time, so it covers
/// any long command and costs a command nothing. It is silent, and the node is replaced as usual,
/// when the process is stopped, when the reactor is blocked (on its disk, for example), and when
/// one stall exceeds `stallMax`.
final class Watchdog {
  struct Configuration: Sendable {
    /// The first frame of each connection, which identifies the process and the host.
    var hello: PeerHello
    var cluster: UInt64
    /// In nanoseconds.
    var electionTimeout: UInt64
    var tls: TLS?
    var stallMax = Watchdog.stallMax
  }

  /// The longest stall that is reported, in nanoseconds: several scripts at their step limit. A
  /// longer one is taken for an endless loop.
  static let stallMax: UInt64 = 120_000_000_000

  private let configuration: Configuration
  private let activity: ReactorActivity
  private let reactor: Reactor
  private let logger: Logger
  private let cpuTime: () -> UInt64
  /// The time between two samples, in nanoseconds. A tick that is two of them late is a stall.
  private let interval: UInt64
  private var lastSample: (at: UInt64, cpuTime: UInt64)
  private var links: [NodeID: WatchdogLink] = [:]

  /// - Parameters:
  ///   - reactor: The watchdog's own reactor.
  ///   - cpuTime: Reads the CPU time of the watched reactor's thread.
  init(
    _ configuration: Configuration, watching activity: ReactorActivity, on reactor: Reactor,
    logger: Logger, cpuTime: @escaping () -> UInt64
  ) {
    self.configuration = configuration
    self.activity = activity
    self.reactor = reactor
    self.logger = logger
    self.cpuTime = cpuTime
    interval = max(configuration.electionTimeout / 10, 10_000_000)
    lastSample = (reactor.now.nanoseconds, cpuTime())
  }

  /// Samples the reactor until the watchdog's own reactor stops.
  func run() {
    updateLinks()
    let stall = sampleStall()
    let delays = activity.delays.withLock { delays in
      defer { delays = [:] }
      return delays
    }
    for peer in links.keys.sorted() {
      if let duration = stall ?? delays[peer] { links[peer]?.report(stall: duration) }
    }
    reactor.schedule(after: .nanoseconds(interval)) { self.run() }
  }

  /// The part of the current stall that was not reported yet; `nil` if there is none.
  private func sampleStall() -> UInt64? {
    let (previous, now) = (lastSample, reactor.now.nanoseconds)
    lastSample = (now, cpuTime())
    let tickedAt = activity.tickedAt.load(ordering: .relaxed)
    // If this thread is late too, the whole process was paused.
    guard tickedAt > 0, now >= tickedAt + 2 * interval, lastSample.cpuTime > previous.cpuTime,
      now - previous.at < configuration.electionTimeout
    else { return nil }
    guard now <= tickedAt + configuration.stallMax else {
      if previous.at <= tickedAt + configuration.stallMax {
        logger.warning(
          "the event loop has been busy for too long; peers will elect other leaders",
          metadata: ["seconds": "\(configuration.stallMax / 1_000_000_000)"])
      }
      return nil
    }
    return now - max(tickedAt, activity.stalledAt.exchange(now, ordering: .relaxed))
  }

  /// Connects ahead of time, because a peer that is stalled itself cannot accept a connection.
  private func updateLinks() {
    let peers = activity.peers.withLock { $0 }
    let lost = activity.lostPeers.withLock { lost in
      defer { lost = [] }
      return lost
    }
    for (peer, link) in links where peers[peer] != link.address || lost.contains(peer) {
      link.stop()
      links[peer] = nil
    }
    for (peer, address) in peers.sorted(by: { $0.key < $1.key }) {
      if links[peer] == nil { links[peer] = WatchdogLink(to: address, configuration, on: reactor) }
      links[peer]?.dialIfDue()
    }
  }
}
