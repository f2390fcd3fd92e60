import CycladesPaxos
import CycladesReplication
import CycladesTransport

// Reactors only copy their figures. The caller's thread adds them up and formats them.

extension StoreServer {
  /// This node's figures; `nil` unless it is serving.
  package func sample() async -> NodeSample? {
    var (parts, hosts) = ([ReactorReport](), [HostMetrics]())
    for index in reactors.indices {
      let found = await withNode(index) {
        (ReactorReport($0), $0.replicaHost.map(HostMetrics.init))
      }
      guard let (part, host) = found, let host else { return nil }
      parts.append(part)
      hosts.append(host)
    }
    return await withNode(0) { [parts, hosts] in NodeSample($0, parts, hosts) }
  }

  /// The figures of all nodes that answer within half a second; `nil` unless this one is serving.
  package func overview() async -> ClusterOverview? {
    let (results, result) = AsyncStream.makeStream(of: [ClusterQueries.Answer].self)
    let own = await withNode(0) { node in
      let timeout = ClusterQueries.Timeout(duration: .milliseconds(500), outlastsStalls: false)
      node.queries.ask(.sample, [], peers: node.queries.peers, timeout: timeout) {
        result.yield($0)
      }
      return ReactorSample(node)
    }
    guard let own, let answers = await results.first(where: { _ in true }),
      let report = await sample()?.report
    else { return nil }
    var samples = [report.node: [own]]
    for answer in answers {
      samples[answer.node.rawValue, default: []] += ReactorSample(answer.records).map { [$0] } ?? []
    }
    return ClusterOverview(report, samples)
  }

  private func withNode<Value: Sendable>(
    _ index: Int, _ body: @escaping @Sendable (StoreNode) -> Value
  ) async -> Value? {
    guard let thread = threads.dropFirst(index).first else { return nil }
    return try? await thread.executor.withReactor { [reactors] _ in reactors[index].node.map(body) }
  }

  #if Metrics
    /// Exports this node's metrics to swift-metrics, until the task is cancelled or the node stops.
    ///
    /// The names are those of `cyclades serve --http`. Needs the package trait `Metrics`. It can
    /// be called before the server has started.
    ///
    /// - Parameters:
    ///   - interval: The time between two samples.
    ///   - dimensions: Added to every metric, to tell several nodes of one process apart.
    public func exportMetrics(
      every interval: Duration = .seconds(10), dimensions: [(String, String)] = []
    ) async {
      await MetricSet.export(every: interval, dimensions: dimensions) {
        await sample()?.metrics ?? (hasStopped ? nil : MetricSet())
      }
    }
  #endif
}
