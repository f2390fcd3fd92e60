package import CycladesPaxos
package import CycladesReplication
import CycladesState
import CycladesSupport
package import CycladesTransport

/// The actors of a node, for its monitor.
package protocol MonitoredActors: Sendable {
  /// The limit in the actors' options, which replaces that of the configuration.
  var storedBytesMax: Int? { get }

  /// The figures of the shards that the node holds.
  func shards() async -> [UInt32: AppStatus.Actors]
  /// - Parameter shards: The result of `shards()`.
  func addMetrics(of shards: [UInt32: AppStatus.Actors], to set: inout MetricSet) async
}

/// The status, readiness and metrics of an app's node, from before its start until it has stopped.
@usableFromInline package final class AppMonitor: Sendable {
  /// What the reactors said at the last poll.
  private struct Pulse {
    let time = ContinuousClock.now
    var isMember = true
    var quorums = Quorums()
    /// Without a replica, a reactor would not notice that from its quorums.
    var isCutOff = true
    var isDiskStalled = false

    var hasQuorum: Bool { quorums.hasAny && !isCutOff }
  }

  private struct State {
    /// The start functions that have not returned. One may call another.
    var starts = 0
    var isStopping = false
    var pulse = Pulse()
    var reactors: [any MonitoredReactor] = []
    var actors: (any MonitoredActors)?
    var storedBytes: Int?
    var poller: Task<Void, Never>?
    /// The survey that has yet to begin, and the last one that was queued.
    var nextReport, lastReport: Task<AppReport?, Never>?
    var onClose: (@Sendable () -> Void)?
  }

  private let names: [NodeID: String]
  private let storedBytesMax: Int?
  private let startedAt = ContinuousClock.now
  private let state = Lock(State())
  private let readiness = Readiness()
  private let peers = SampleExchange()

  private static let pollInterval = Duration.milliseconds(200)
  private static let busyDelay = Duration.seconds(3)

  /// - Parameter names: The configured addresses of the nodes.
  package init(names: [NodeID: String], storedBytesMax: Int?) {
    self.names = names
    self.storedBytesMax = storedBytesMax
  }

  // MARK: Lifecycle

  package func beginStart() { state.withLock { $0.starts += 1 } }

  /// Closes the monitor if the start has failed before `attach`.
  @usableFromInline package func endStart() {
    let hasFailed = state.withLock {
      $0.starts -= 1
      return $0.starts == 0 && $0.reactors.isEmpty
    }
    if hasFailed { close() }
  }

  /// Begins to watch reactors that have recovered their logs. Their owner must call `close`.
  package func attach(_ reactors: [any MonitoredReactor]) async {
    state.withLock {
      if !$0.isStopping { $0.reactors = reactors }
      $0.pulse = Pulse()
    }
    for reactor in reactors {
      await peers.listen(on: reactor) { [weak self] in
        guard let self, let view = await localView() else { return nil }
        return await sample(view, withActors: $0)
      }
    }
    state.withLock { $0.poller = Task.detached { await self.poll() } }
  }

  package func attach(actors: any MonitoredActors) {
    state.withLock { if !$0.isStopping { $0.actors = actors } }
  }

  package func note(storedBytes: Int) { state.withLock { $0.storedBytes = storedBytes } }

  package func register(in services: NodeServices) {
    services.register(.status) { [self] _ throws(ReplicationError) in
      let report = try await report()
      // Numbers and strings always encode.
      return await Task.detached { try! AppReport.codec.encode(report) }.value
    }
  }

  package func onClose(_ body: @escaping @Sendable () -> Void) {
    state.withLock { $0.onClose = body }
  }

  package func beginStop() { state.withLock { $0.isStopping = true } }

  /// Releases a node that has stopped. The call is idempotent.
  package func close() {
    let old = state.withLock {
      // Under the lock, so that no caller returns while the HTTP port is still open.
      $0.onClose?()
      return exchange(&$0, with: State(isStopping: true))
    }
    old.poller?.cancel()
  }

  // MARK: Probes

  /// How long the reactors have left a poll unanswered. A start or a stop may take any time.
  package var delay: Duration {
    state.withLock { $0.starts > 0 || $0.isStopping ? .zero : .now - $0.pulse.time }
  }

  /// Why the node is not ready; `nil` if it is.
  package var obstacle: String? {
    state.withLock { state in
      if state.isStopping { return "the node is stopping" }
      if state.starts > 0 { return "the node is starting" }
      if .now - state.pulse.time > Self.busyDelay {
        return "the node is busy, perhaps with a long command"
      }
      guard state.pulse.isMember else { return "the node is not a member of the cluster" }
      return readiness.obstacle(
        hasQuorum: state.pulse.hasQuorum, isDiskStalled: state.pulse.isDiskStalled)
    }
  }

  package var isReady: Bool { obstacle == nil }

  private var reactors: [any MonitoredReactor] { state.withLock { $0.reactors } }

  private func poll() async {
    // Short at first, so that a node is ready soon after its election.
    var interval = Duration.milliseconds(2)
    while !reactors.isEmpty, let pulse = await takePulse() {
      if pulse.isMember, pulse.hasQuorum, readiness.needsSurvey {
        _ = await survey(withActors: false)
      }
      guard (try? await Task.sleep(for: interval)) != nil else { return }
      interval = readiness.needsSurvey ? min(interval * 1.25, Self.pollInterval) : Self.pollInterval
    }
  }

  private func takePulse() async -> Pulse? {
    var parts: [Pulse] = []
    for reactor in reactors {
      let part = await reactor.inspect { host, map in
        let isCutOff =
          host.held.isEmpty && host.connectedPeers.isEmpty && map?.listedNodes.count != 1
        return Pulse(
          isMember: host.isMember(of: map), quorums: host.quorums, isCutOff: isCutOff,
          isDiskStalled: host.diskFault == .stalled)
      }
      guard let part else { return nil }
      parts.append(part)
    }
    let pulse = Pulse(
      isMember: parts.allSatisfy(\.isMember), quorums: Quorums(parts.map(\.quorums)),
      isCutOff: parts.contains(where: \.isCutOff),
      isDiskStalled: parts.contains(where: \.isDiskStalled))
    state.withLock { $0.pulse = pulse }
    return pulse
  }

  // MARK: Status

  /// Surveys the cluster. One survey runs at a time, and all callers that wait share the next.
  package func report() async throws(ReplicationError) -> AppReport {
    if Task.isCancelled { throw .cancelled }
    let task = state.withLock { state in
      if let next = state.nextReport { return next }
      let next = Task.detached { [self, last = state.lastReport] in
        _ = await last?.value
        self.state.withLock { $0.nextReport = nil }
        _ = await takePulse()
        return await survey(withActors: true).map(AppReport.init)
      }
      state.nextReport = next
      state.lastReport = next
      return next
    }
    guard let report = await task.value else { throw .stopped(by: nil) }
    return report
  }

  private func survey(withActors: Bool) async -> (LocalView, [UInt32: AppSample])? {
    guard let view = await localView(), let reactor = reactors.first else { return nil }
    let own = view.report.node
    async let ownSample = sample(view, withActors: withActors)
    var samples = await peers.ask(view.respondents, withActors: withActors, on: reactor)
    samples[own] = await ownSample
    if readiness.needsSurvey, view.isMember, view.isMapConfirmed {
      let holdsMap = view.report.mapPlanned?.contains(own) == true
      readiness.record(isVoting: ClusterSurvey(view, samples).isVoting(onMap: holdsMap))
    }
    samples[own]?.figures.isReady = isReady
    return (view, samples)
  }

  private func localView() async -> LocalView? { await .take(from: reactors, names: names) }

  private func sample(_ view: LocalView, withActors: Bool) async -> AppSample {
    let uptime = startedAt.duration(to: .now).components.seconds
    var sample = view.sample(isReady: isReady, uptimeSeconds: Int(uptime))
    if withActors, let actors = state.withLock({ $0.actors }) {
      sample.actors = await actors.shards()
    }
    sample.figures.storedBytes =
      sample.actors?.values.reduce(0) { $0 + $1.storedBytes } ?? state.withLock { $0.storedBytes }
    sample.figures.storedBytesMax = state.withLock { $0.actors }?.storedBytesMax ?? storedBytesMax
    return sample
  }

  /// This node's metrics; `nil` unless its reactors run.
  package func metrics() async -> MetricSet? {
    var hosts: [HostMetrics] = []
    for reactor in reactors {
      guard let host = await reactor.inspect({ host, _ in HostMetrics(host) }) else { return nil }
      hosts.append(host)
    }
    guard let view = await localView() else { return nil }
    let sample = await sample(view, withActors: true)
    let appVersion = sample.appVersions.values.min()
    let waits = view.waits(in: view.report, appVersion: appVersion)
    var set = MetricSet(hosts)
    set.gauge("server_id", "The node's ID.", Int(view.report.node))
    set.gauge(
      "server_uptime_seconds", "The time since the node started.", sample.figures.uptimeSeconds)
    set.gauge("app_ready", "Whether the node should get clients.", sample.figures.isReady)
    if let appVersion {
      set.gauge("app_version", "The lowest app version in force in this node's shards.", appVersion)
    }
    set.gauge("app_waits", "Joins, moves and upgrades that wait.", waits.count)
    set.gauge("app_waits_blocked", "Waits that make no progress.", waits.count(where: \.isBlocked))
    if let bytes = sample.figures.storedBytes {
      set.gauge("memory_used_bytes", "The size of the replicas' states.", bytes)
    }
    if let limit = sample.figures.storedBytesMax {
      set.gauge("memory_limit_bytes", "The limit on that size.", limit)
    }
    set.addProcessUsage()
    await state.withLock { $0.actors }?.addMetrics(of: sample.actors ?? [:], to: &set)
    return set
  }
}
