import CycladesTransport

extension ReactorConfiguration {
  /// Names the file with the secret of a launched cluster. It is not `CYCLADES_SECRET_FILE`, because
  /// stores are shown that one, and know no secret that a launcher has made.
  static let launchSecretVariable = "CYCLADES_LAUNCHED_SECRET_FILE"

  /// Job processes have few connections.
  private static var ofJobs: ReactorConfiguration {
    var configuration = ReactorConfiguration()
    configuration.receiveBlocks = 16
    return configuration
  }

  /// The configuration of a coordinator and its worker processes. They listen on loopback and admit
  /// each other by the job's token, so a secret would only slow them.
  static func ofLocalJob() throws(TransportError) -> ReactorConfiguration {
    var configuration = ofJobs
    configuration.frameTLS = try environmentFrameTLS()
    return configuration
  }

  /// The configuration of a cluster's node, worker or driver. The environment completes the
  /// credentials, but a launched cluster admits only its own secret: its workers run any command.
  static func ofJobCluster(secret: Secret?, isInsecure: Bool, tls: TLS? = nil)
    throws(TransportError) -> ReactorConfiguration
  {
    var configuration = ofJobs
    if let file = environmentVariable(launchSecretVariable) {
      configuration.secret = try Secret(file: file)
      return configuration
    }
    configuration.secret = secret
    configuration.isInsecure = isInsecure
    configuration.frameTLS = tls
    try configuration.readCredentials()
    return configuration
  }
}
