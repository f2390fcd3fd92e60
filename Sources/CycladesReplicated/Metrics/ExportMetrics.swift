#if Metrics
  import CycladesReplication
  public import CycladesState
  import CycladesTransport

  extension Replicated {
    /// Exports this node's metrics to swift-metrics, until the task is cancelled or the node stops.
    ///
    /// The names are those of `cyclades serve --http`. Needs the package trait `Metrics`. A state
    /// in memory has no metrics, and the call returns at once.
    ///
    /// - Parameters:
    ///   - interval: The time between two samples.
    ///   - dimensions: Added to every metric, to tell several nodes of one process apart.
    public func exportMetrics(
      every interval: Duration = .seconds(10), dimensions: [(String, String)] = []
    ) async {
      await (backend as? ReplicaBackend)?.replica.exportMetrics(
        every: interval, dimensions: dimensions)
    }
  }

  extension Sharded {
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
        var hosts: [HostMetrics] = []
        for thread in threads {
          let host: HostMetrics? = try? await thread.call { $1(.success(HostMetrics($0.host))) }
          guard let host else { return nil }
          hosts.append(host)
        }
        return MetricSet(hosts)
      }
    }
  }
#endif
