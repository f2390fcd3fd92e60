import CycladesTransport

extension Replica {
  /// `nil` when the replica has stopped.
  package func metrics() async -> HostMetrics? { await withCore { HostMetrics($0.host) } }

  /// Returns the result of `body` on the reactor's thread; `nil` when the replica has stopped.
  package func inspectHost<Value: Sendable>(_ body: @escaping @Sendable (ReplicaHost) -> Value)
    async -> Value?
  {
    await withCore { body($0.host) }
  }

  #if Metrics
    /// Exports this node's metrics to swift-metrics, until the task is cancelled or the node stops.
    ///
    /// The names are those of `cyclades serve --http`. Needs the package trait `Metrics`.
    ///
    /// - Parameters:
    ///   - interval: The time between two samples.
    ///   - dimensions: Added to every metric, to tell several nodes of one process apart.
    public func exportMetrics(
      every interval: Duration = .seconds(10), dimensions: [(String, String)] = []
    ) async {
      await MetricSet.export(every: interval, dimensions: dimensions) {
        await metrics().map { MetricSet([$0]) }
      }
    }
  #endif
}
