import ArgumentParser
package import CycladesMapReduce
package import CycladesTransport

extension SecretOptions {
  /// Sets `secret` and `isInsecure`, from the flags or else from the environment.
  package func apply(to configuration: inout ReactorConfiguration) throws {
    if let secretFile { configuration.secret = try Self.secret(in: secretFile) }
    if insecure { configuration.isInsecure = true }
    try configuration.readSecret()
  }

  /// The same options for another process.
  package var arguments: [String] {
    (secretFile.map { ["--secret-file", $0] } ?? []) + (insecure ? ["--insecure"] : [])
  }

  static func secret(in file: String) throws -> Secret {
    do { return try Secret(file: file) } catch { throw CommandFailure("--secret-file: \(error)") }
  }
}

/// The option `--secret-file` of a command that connects to a cluster. Parsing it sets
/// `CYCLADES_SECRET_FILE`, beside which each connection finds its other credentials.
struct CommandSecret: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The file with the cluster's secret, which replaces a login. (default: $CYCLADES_SECRET_FILE)",
      valueName: "file"))
  var secretFile: String?

  func validate() throws {
    guard let secretFile else { return }
    _ = try SecretOptions.secret(in: secretFile)
    setEnvironmentVariable("CYCLADES_SECRET_FILE", to: secretFile)
  }
}
