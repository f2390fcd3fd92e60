import CycladesMapReduce
import CycladesMonitor
import CycladesTransport

/// The HTTP port of `cyclades mapreduce node`.
struct JobMonitor: Monitor {
  private let node: Sampler<JobNodeSample>
  private let password: HTTPPassword
  private let overview: Sampler<JobOverview>

  init(_ jobNode: JobNode, password: HTTPPassword) {
    self.password = password
    node = Sampler { await jobNode.sample() }
    overview = Sampler { await jobNode.overview() }
  }

  var delay: Duration { node.delay }

  func checkReady() throws(HTTPResponse) {
    guard try node.value().hasQuorum else { throw HTTPResponse(503, "no quorum") }
  }

  func user(of request: HTTPRequest) throws(HTTPResponse) -> HTTPUser {
    try password.user(of: request)
  }

  func metrics() throws(HTTPResponse) -> MetricSet { try node.value().metrics }

  func status(allows: (String) -> Bool) throws(HTTPResponse) -> HTTPResponse {
    HTTPResponse(json: try overview.value())
  }
}
