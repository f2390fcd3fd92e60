#if Metrics
  import CycladesReplicated
  import CycladesTransport

  extension ActorCluster {
    /// Exports the metrics of this node's actors and shards to swift-metrics, until the task is
    /// cancelled or the node stops. Needs the package trait `Metrics`.
    ///
    /// - Parameters:
    ///   - interval: The time between two samples.
    ///   - dimensions: Added to every metric, to tell several nodes of one process apart.
    public func exportMetrics(
      every interval: Duration = .seconds(10), dimensions: [(String, String)] = []
    ) async {
      async let shards: Void? = backend.sharded?.exportMetrics(
        every: interval, dimensions: dimensions)
      let sampler = ActorSampler(self)
      await MetricSet.export(every: interval, dimensions: dimensions) {
        var set = MetricSet()
        await sampler.addMetrics(of: sampler.shards(), to: &set)
        return set.families.isEmpty ? nil : set
      }
      await shards
    }
  }
#endif
