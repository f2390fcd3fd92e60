import CycladesMapReduce
import CycladesMonitor
import CycladesTransport

/// The HTTP port of `cyclades mapreduce node`.
struct JobMonitor: Monitor {
  private let node: Sampler<JobNodeSample>
  private let overview: Sampler<JobOverview>

  init(_ jobNode: JobNode) {
    node = Sampler { await jobNode.sample() }
    overview = Sampler { await jobNode.overview() }
  }

  var delay: Duration { node.delay }

  func checkReady() throws(HTTPResponse) {
    guard try node.value().hasQuorum else { throw HTTPResponse(503, "no quorum") }
  }

  /// A job cluster has no users. Its clients are authenticated by their certificates.
  func permissions(of request: HTTPRequest) -> (String) -> Bool { { _ in true } }

  func metrics() throws(HTTPResponse) -> MetricSet { try node.value().metrics }

  func status(allows: (String) -> Bool) throws(HTTPResponse) -> HTTPResponse {
    HTTPResponse(json: try overview.value())
  }
}
