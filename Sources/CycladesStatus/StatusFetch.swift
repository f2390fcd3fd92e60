public import CycladesTransport

extension StatusReport {
  /// Fetches a node's status report.
  ///
  /// - Parameters:
  ///   - address: Either client port of the node.
  ///   - password: `nil` uses the environment variable `CYCLADES_PASSWORD`, if that is set.
  ///   - tls: The TLS configuration. `nil` trusts the roots in `CYCLADES_TLS_ROOTS`, if that is
  ///     set.
  ///   - timeout: How long to wait for the reply.
  /// - Returns: The node's view of the cluster.
  /// - Throws: ``ServerError`` with code `unreachable` if no reply arrives in time, `refused` if
  ///   the reply is an error, or `badStatus` if it is not a report.
  public static func fetch(
    from address: SocketAddress, password: String? = nil, tls: TLS? = nil,
    timeout: Duration = .seconds(2)
  ) async throws(ServerError) -> StatusReport {
    try StatusReport(
      json: await NodeRequest.send(
        ["CYCLADES", "STATUS"], to: address, password: password, tls: tls, timeout: timeout))
  }
}
