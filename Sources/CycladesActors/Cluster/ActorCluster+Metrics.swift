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
      await MetricSet.export(every: interval, dimensions: dimensions, sampleMetrics)
      await shards
    }

    private func sampleMetrics() async -> MetricSet? {
      var all: [ActorCounts] = []
      for runtime in runtimes {
        guard let counts = await runtime.call({ $0.currentCounts }) else { return nil }
        all.append(counts)
      }
      func sum(_ count: (ActorCounts) -> Int) -> Int { all.reduce(0) { $0 + count($1) } }
      var set = MetricSet()
      set.counter("actor_calls_total", "Calls that ran on this node.", sum(\.calls))
      set.counter("actor_messages_total", "Runs of messages and timers.", sum(\.messages))
      set.counter("actor_failures_total", "Runs whose changes were discarded.", sum(\.failures))
      set.counter("actor_commits_total", "Commits that were proposed.", sum(\.commits))
      set.counter("actor_activations_total", "States that were loaded.", sum(\.activations))
      set.counter("actor_retries_total", "Calls that this node sent again.", sum(\.retries))
      set.gauge("actors_active", "Actors in memory on this node.", sum(\.active))
      set.gauge("actors_stored", "Actors with a state in the shards that it leads.", sum(\.stored))
      set.gauge("actor_messages_set_aside", "Set-aside messages in those shards.", sum(\.setAside))
      return set
    }
  }
#endif
