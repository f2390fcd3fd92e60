import CycladesTransport

extension ReactorConfiguration {
  /// The configuration for job processes, which have few connections. They use TLS if the
  /// environment names a certificate (`CYCLADES_TLS_CERTIFICATE`, `_KEY` and `_ROOTS`).
  static func ofJobs() throws(TransportError) -> ReactorConfiguration {
    var configuration = ReactorConfiguration()
    configuration.receiveBlocks = 16
    configuration.frameTLS = try environmentFrameTLS()
    return configuration
  }
}
