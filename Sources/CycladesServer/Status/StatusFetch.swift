public import CycladesTransport

extension StatusReport {
  /// Asks a node for its report, at either of its client ports.
  ///
  /// - Parameters:
  ///   - address: a client port of the node.
  ///   - password: the password, if the server requires one; `nil` uses `CYCLADES_PASSWORD`, if it
  ///     is set.
  ///   - tls: the TLS settings, if the server uses TLS; `nil` uses the roots in `CYCLADES_TLS_ROOTS`.
  ///   - timeout: how long to wait for the report.
  /// - Throws: `ServerError` with code `unreachable` when no answer came in time, `refused` when it
  ///   is an error, or `badStatus` when it is not a report.
  public static func fetch(
    from address: SocketAddress, password: String? = nil, tls: TLS? = nil,
    timeout: Duration = .seconds(2)
  ) async throws(ServerError) -> StatusReport {
    try StatusReport(
      json: await NodeRequest.send(
        ["CYCLADES", "STATUS"], to: address, password: password, tls: tls, timeout: timeout))
  }
}
