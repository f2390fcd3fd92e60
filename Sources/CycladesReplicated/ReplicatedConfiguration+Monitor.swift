public import CycladesOperations
import CycladesReplication
public import CycladesStateMachine
import CycladesTransport

#if HTTP
  import CycladesMonitor
#endif

extension ReplicatedConfiguration {
  /// The first step of every start function, which must `defer` a call of `endStart`. It opens the
  /// HTTP port, so that `/livez` answers during a search, restore, replay or join.
  ///
  /// - Returns: The configuration for the rest of the start, in which nested starts find the monitor.
  @usableFromInline package func beginStart() async throws(ReplicationError) -> (Self, AppMonitor) {
    var starting = self
    let monitor = monitor ?? AppMonitor(names: peers, storedBytesMax: storedBytesMax)
    monitor.beginStart()
    if self.monitor == nil { try await serve(monitor) }
    starting.monitor = monitor
    return (starting, monitor)
  }

  private func serve(_ monitor: AppMonitor) async throws(ReplicationError) {
    guard let http else { return }
    let setting = isFromEnvironment ? "CYCLADES_HTTP" : "http"
    func invalid(_ message: String) -> ReplicationError {
      ReplicationError(.badConfiguration, message + " (not done)")
    }
    try ReplicationError.check(address: http, field: setting)
    #if HTTP
      if http.contains("/") {
        throw invalid("`\(setting)` is \"\(http)\": write it as HOST:PORT, such as 0.0.0.0:7301")
      }
      let address = try await Self.resolve(http, field: setting)
      var credentials = ReactorConfiguration()
      credentials.secret = secret
      credentials.isInsecure = isInsecure
      do { try credentials.readSecret() } catch { throw invalid("\(error)") }
      do {
        let passwordSetting =
          isFromEnvironment ? "`CYCLADES_HTTP_PASSWORD_FILE`" : "`httpPasswordFile`"
        let password = try HTTPPassword(file: httpPasswordFile, setting: passwordSetting)
        var policy = try HTTPPolicy(
          hosts: httpHosts, isInsecure: credentials.isInsecure,
          settings: HTTPPolicy.Settings(
            password: passwordSetting,
            hosts: isFromEnvironment ? "`CYCLADES_HTTP_HOSTS`" : "`httpHosts`",
            insecure: isFromEnvironment ? "`CYCLADES_INSECURE=1`" : "`isInsecure`"))
        policy.addOwnNames([http, listen, peers[node]].compactMap(\.self))
        let server = try HTTPServer.start(
          AppPort(monitor, password: password), on: address, setting: "`\(setting)`", tls: tls,
          policy: policy, logger: logger)
        monitor.onClose { server.stop() }
      } catch {
        throw invalid(error.description)
      }
    #else
      throw invalid(
        "`\(setting)` needs the package trait HTTP: add `traits: [\"HTTP\"]` to the dependency on "
          + "Cyclades, and install libmicrohttpd-dev")
    #endif
  }
}
