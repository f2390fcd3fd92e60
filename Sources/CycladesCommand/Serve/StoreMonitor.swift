import CycladesMonitor
import CycladesServer
import CycladesTransport

/// The HTTP port of `cyclades serve`.
final class StoreMonitor: Monitor {
  private let node: Sampler<NodeSample>
  private let cluster: Sampler<ClusterOverview>
  private let readiness = Readiness()

  init(_ server: StoreServer) {
    node = Sampler { await server.sample() }
    cluster = Sampler { await server.overview() }
  }

  var delay: Duration { node.delay }

  func checkReady() throws(HTTPResponse) {
    let sample = try node.value()
    let hasQuorum = sample.hasQuorum && sample.servesData
    if hasQuorum, readiness.needsSurvey { readiness.record(isVoting: try cluster.value().isVoting) }
    if let obstacle = readiness.obstacle(hasQuorum: hasQuorum, isDiskStalled: sample.isDiskStalled)
    {
      throw HTTPResponse(503, obstacle)
    }
  }

  func restartObstacle() throws(HTTPResponse) -> String? { try cluster.value().restartObstacle }

  func user(of request: HTTPRequest) throws(HTTPResponse) -> HTTPUser {
    let sample = try node.value()
    guard sample.knowsUsers else {
      throw HTTPResponse(503, "the node has not yet got the current users from the cluster")
    }
    guard let (allows, hasPassword) = sample.permissions(of: request.login) else {
      throw HTTPResponse(401, "a user name and password are required")
    }
    // Users that may be outdated get only the diagnostics, as on the client ports.
    return HTTPUser(hasPassword: hasPassword) {
      allows($0) && (sample.servesData || ["info", "cyclades|status"].contains($0))
    }
  }

  func metrics() throws(HTTPResponse) -> MetricSet { try node.value().metrics }

  func status(allows: (String) -> Bool) throws(HTTPResponse) -> HTTPResponse {
    HTTPResponse(json: try cluster.value().redacted(allows: allows))
  }
}
