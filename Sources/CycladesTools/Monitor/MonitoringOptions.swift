package import CycladesMonitor
import CycladesSupport
package import ArgumentParser
package import CycladesTransport
package import Logging

/// The HTTP port and the log format of a node.
package struct MonitoringOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Serve a live page, /metrics for Prometheus, /livez, /readyz, /restartz and /status.json, \
      with the node's TLS and users. (default: none)
      """, valueName: "host:port"))
  package var http: String?

  @Option(
    help: ArgumentHelp(
      """
      Further host names under which --http answers requests that have no password, such as a \
      proxy's. (default: only addresses, localhost and the node's own names)
      """, valueName: "name,..."))
  package var httpHosts: String?

  @Option(
    help: ArgumentHelp(
      "The format of the log: text, or json for one object per line. (default: text)",
      valueName: "format"))
  package var logFormat: String?

  package init() {}

  package func logger(label: String) throws -> Logger {
    switch logFormat?.lowercased() ?? "text" {
    case "text": Logger(label: label, factory: StreamLogHandler.standardError(label:))
    case "json": Logger(label: label) { JSONLogHandler(label: $0) }
    case let other: throw ValidationError("--log-format: '\(other)' is not valid. Use text or json")
    }
  }

  /// Opens the HTTP port if there is one, and returns its URL.
  ///
  /// - Parameters:
  ///   - names: the node's own host names, with or without a port.
  ///   - passwordSetting: the flag that gives the port a password, for errors.
  package func serve(
    _ monitor: some Monitor, tls: TLS?, names: [String], isInsecure: Bool, passwordSetting: String,
    _ logger: Logger
  ) throws -> String? {
    guard let http else { return nil }
    guard !http.contains("://") else {
      throw ValidationError("--http: '\(http)' is a URL. Use HOST:PORT, such as 127.0.0.1:7301")
    }
    var address = try parsed(http, "http")
    if address.port == 0 { address = address.withPort(try freePorts(1)[0]) }
    let hosts = (httpHosts ?? "").split { $0 == "," || $0.isWhitespace }.map(String.init)
    do {
      var policy = try HTTPPolicy(
        hosts: hosts, isInsecure: isInsecure,
        settings: HTTPPolicy.Settings(
          password: passwordSetting, hosts: "--http-hosts", insecure: "--insecure"))
      policy.addOwnNames(names + [http])
      _ = try HTTPServer.start(
        monitor, on: address, setting: "--http", tls: tls, policy: policy, logger: logger)
    } catch {
      throw CommandFailure(error.description)
    }
    return "\(tls == nil ? "http" : "https")://\(address)/"
  }
}
