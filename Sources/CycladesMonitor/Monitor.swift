package import CycladesTransport

/// What the sender of a request may do.
package struct HTTPUser {
  /// Whether it may run a command.
  let allows: (String) -> Bool
  /// Whether it has shown a password.
  let hasPassword: Bool

  package init(hasPassword: Bool, allows: @escaping (String) -> Bool) {
    self.hasPassword = hasPassword
    self.allows = allows
  }
}

/// What a node shows on its HTTP port. The methods run on the server's threads, and may block.
package protocol Monitor: Sendable {
  /// How long the node's event loops have left a question unanswered.
  var delay: Duration { get }

  /// Whether the server's threads yield to the reactors; true by default.
  var hasLowPriority: Bool { get }

  /// Throws unless the node should get clients.
  func checkReady() throws(HTTPResponse)

  /// Why no further node of the cluster should be stopped now; by default there is no reason.
  func restartObstacle() throws(HTTPResponse) -> String?

  /// The request's user; throws if it is not authenticated.
  func user(of request: HTTPRequest) throws(HTTPResponse) -> HTTPUser

  func metrics() throws(HTTPResponse) -> MetricSet

  func status(allows: (String) -> Bool) throws(HTTPResponse) -> HTTPResponse
}

extension Monitor {
  package var hasLowPriority: Bool { true }

  package func restartObstacle() throws(HTTPResponse) -> String? { nil }

  func respond(to request: HTTPRequest, policy: HTTPPolicy) -> HTTPResponse {
    do {
      switch request.path {
      case "/livez":
        // Far longer than any command: a restart would only run it again.
        guard delay < .seconds(120) else { return HTTPResponse(503, "an event loop is stuck") }
      case "/readyz": try checkReady()
      case "/restartz":
        try checkReady()
        if let obstacle = try restartObstacle() { return HTTPResponse(503, obstacle) }
      default: return try protected(request, policy)
      }
      return HTTPResponse(200, "ok")
    } catch {
      return error
    }
  }

  private func protected(_ request: HTTPRequest, _ policy: HTTPPolicy) throws(HTTPResponse)
    -> HTTPResponse
  {
    guard request.hasCertificate || !policy.requiresCertificate else {
      throw HTTPResponse(403, "a valid client certificate is required")
    }
    let user = try user(of: request)
    if !user.hasPassword, !request.hasCertificate { try policy.admit(anonymous: request) }
    let allows = user.allows
    let command = request.path == "/metrics" ? "info" : "cyclades|status"
    guard allows(command) else {
      throw HTTPResponse(403, "the user needs the ACL rule +\(command)")
    }
    return switch request.path {
    case "/metrics":
      HTTPResponse(
        type: "text/plain; version=0.0.4", body: Array(try metrics().prometheusText.utf8))
    case "/status.json": try status(allows: allows)
    case "/": HTTPResponse(type: "text/html", body: PackageResources.page_html)
    case "/page.css": HTTPResponse(type: "text/css", body: PackageResources.page_css)
    case "/page.js": HTTPResponse(type: "text/javascript", body: PackageResources.page_js)
    default:
      HTTPResponse(404, "not found; try /, /metrics, /livez, /readyz, /restartz or /status.json")
    }
  }
}

extension MetricSet {
  /// The text exposition format, version 0.0.4.
  package var prometheusText: String {
    var text = ""
    for family in families {
      text += "# HELP \(family.name) \(family.help)\n# TYPE \(family.name) \(family.kind)\n"
      for sample in family.samples {
        text += "\(sample.series) \(Int(exactly: sample.value)?.description ?? "\(sample.value)")\n"
      }
    }
    return text
  }
}
