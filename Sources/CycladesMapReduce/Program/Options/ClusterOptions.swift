package import ArgumentParser
package import CycladesTransport

/// The credentials of every job command that connects.
package struct JobSecretOptions: ParsableArguments {
  @OptionGroup package var options: SecretOptions

  package init() {}

  /// Sets their environment variables, which reach the ledger, the stores and child processes too.
  package func validate() throws {
    if let file = options.secretFile {
      do { _ = try Secret(file: file) } catch {
        throw MapReduceError(.usage, "--secret-file: \(error)")
      }
      setEnvironmentVariable("CYCLADES_SECRET_FILE", to: file)
    }
    if options.insecure { setEnvironmentVariable("CYCLADES_INSECURE", to: "1") }
  }
}

/// The options that select a job cluster, and admit to it.
package struct ClusterOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Nodes of a job cluster. One is enough; the others are discovered.",
      valueName: "host:port,..."))
  package var cluster: String?

  @OptionGroup package var secret: JobSecretOptions

  package init() {}

  /// The nodes, if a cluster is named.
  package func nodes() throws -> [SocketAddress]? {
    try cluster.map {
      try $0.split(separator: ",").map { try parseAddress(String($0), of: "cluster") }
    }
  }
}

package func parseAddress(_ text: String, of option: String) throws -> SocketAddress {
  do { return try SocketAddress(parsing: text) } catch {
    throw MapReduceError(.usage, "--\(option): invalid address '\(text)'", cause: error)
  }
}
