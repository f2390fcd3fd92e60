package import ArgumentParser
internal import CycladesPaxos
package import CycladesReplication
internal import CycladesSupport
internal import CycladesTransport

/// Options that make this process a replica of the job ledger, the replicated log of jobs.
package struct LedgerOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The data folder of this replica of the job ledger (the job log).", valueName: "dir"))
  package var ledger: String?

  @Option(help: ArgumentHelp("This replica's ID, as listed in --peers.", valueName: "id"))
  package var node: UInt32 = 1

  @Option(
    help: ArgumentHelp(
      "All ledger replicas: 1=HOST:PORT,2=HOST:PORT,... (default: only this one)",
      valueName: "peers"))
  package var peers: String?

  @Option(
    help: ArgumentHelp(
      """
      Let a majority of --peers create the ledger once they have waited this long for the others. \
      (default: only all of them create it)
      """, valueName: "seconds"))
  package var foundingWait: UInt32?

  package init() {}

  /// The replica's configuration.
  package func configuration() throws -> ReplicaConfiguration {
    guard let ledger else {
      throw MapReduceError(.usage, "--ledger is required: the folder for this node's job ledger")
    }
    let peers: [NodeID: SocketAddress]
    do { peers = try PeerList(parsing: self.peers ?? "\(node)=127.0.0.1:0").addresses() } catch {
      throw MapReduceError(.usage, "\(error)")
    }
    var configuration = ReplicaConfiguration(
      cluster: "mapreduce", node: NodeID(rawValue: node), peers: peers, directory: ledger)
    configuration.tls = try environmentFrameTLS()
    configuration.foundingWait = foundingWait.map { .seconds($0) }
    return configuration
  }
}

/// The options of a cluster's node.
package struct NodeOptions: ParsableArguments {
  @OptionGroup package var ledger: LedgerOptions

  @Option(
    help: ArgumentHelp(
      "The address on which workers and job submitters connect.", valueName: "host:port"))
  package var listen = "127.0.0.1:7400"

  @OptionGroup var secret: JobSecretOptions

  package init() {}
}
