import ArgumentParser
import CycladesMapReduce
import CycladesMonitor
import CycladesTransport
import Logging

/// `MonitoringOptions` for a job node, which has no users to log in to its HTTP port.
struct JobMonitoringOptions: ParsableArguments {
  @OptionGroup var common: MonitoringOptions

  @Option(
    help: ArgumentHelp(
      """
      Require the password on the first line of this file for --http, with any user name. Without \
      it or TLS, other machines get only the probes.
      """, valueName: "file"))
  var httpPasswordFile: String?

  func logger(label: String) throws -> Logger { try common.logger(label: label) }

  /// Opens the HTTP port if there is one, and returns its URL.
  func serve(_ node: JobNode, names: [String], _ logger: Logger) throws -> String? {
    // The job commands export their --insecure.
    var credentials = ReactorConfiguration()
    try credentials.readSecret()
    let setting = "--http-password-file"
    let password: HTTPPassword
    do {
      password = try HTTPPassword(file: httpPasswordFile, setting: setting)
    } catch {
      throw CommandFailure(error.description)
    }
    return try common.serve(
      JobMonitor(node, password: password), tls: try environmentFrameTLS(), names: names,
      isInsecure: credentials.isInsecure, passwordSetting: setting, logger)
  }
}
