#if HTTP
  import CycladesMonitor
  import CycladesOperations
  import CycladesTransport

  /// The HTTP port of an app's node. Its probes need no task, because a start may block all threads
  /// of the cooperative pool.
  struct AppPort: Monitor {
    private let node: AppMonitor
    private let password: HTTPPassword
    private let metricSampler: Sampler<MetricSet>
    private let reportSampler: Sampler<AppReport>

    init(_ node: AppMonitor, password: HTTPPassword) {
      self.node = node
      self.password = password
      metricSampler = Sampler { await node.metrics() }
      reportSampler = Sampler { try? await node.report() }
    }

    var delay: Duration { node.delay }

    /// A sample may start a thread of the cooperative pool, which would pass a low priority to the app.
    var hasLowPriority: Bool { false }

    func checkReady() throws(HTTPResponse) {
      if let obstacle = node.obstacle { throw HTTPResponse(503, obstacle) }
    }

    func restartObstacle() throws(HTTPResponse) -> String? {
      try reportSampler.value().restartObstacle
    }

    func user(of request: HTTPRequest) throws(HTTPResponse) -> HTTPUser {
      try password.user(of: request)
    }

    func metrics() throws(HTTPResponse) -> MetricSet { try metricSampler.value() }

    func status(allows: (String) -> Bool) throws(HTTPResponse) -> HTTPResponse {
      HTTPResponse(json: try reportSampler.value().status)
    }
  }
#endif
