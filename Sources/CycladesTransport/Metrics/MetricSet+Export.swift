#if Metrics
  import Metrics

  extension MetricSet {
    /// Passes samples on to swift-metrics until the task is cancelled or `sample` returns `nil`.
    ///
    /// swift-metrics cannot take counted buckets, so a histogram becomes the counters that
    /// Prometheus would store for it.
    package static func export(
      every interval: Duration, dimensions: Labels, _ sample: () async -> MetricSet?
    ) async {
      var totals: [String: Double] = [:]
      while let set = await sample() {
        for family in set.families {
          for sample in family.samples {
            let (name, labels, value) = (sample.name, dimensions + sample.labels, sample.value)
            if family.kind == .gauge {
              Gauge(label: name, dimensions: labels).record(value)
              continue
            }
            let last = totals.updateValue(value, forKey: sample.series) ?? 0
            // A lower total means that the counter was reset.
            FloatingPointCounter(label: name, dimensions: labels)
              .increment(by: value < last ? value : value - last)
          }
        }
        guard (try? await Task.sleep(for: interval)) != nil else { return }
      }
    }
  }
#endif
