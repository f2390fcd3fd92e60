public import CycladesTransport

/// The settings of a cluster worker.
public struct ClusterWorkerConfiguration: Sendable {
  /// The address from which other workers pull this one's map output. With a wildcard host, they
  /// use the address from which this worker connects to the leader.
  public var listen = SocketAddress.loopback()
  /// The cluster's secret. By default, that in the file which `CYCLADES_SECRET_FILE` names.
  public var secret: Secret?
  /// Whether other machines are served without a secret or a certificate; also set by
  /// `CYCLADES_INSECURE=1`.
  public var isInsecure = false
  /// The memory budget for data, at least 300 MiB.
  ///
  /// With less, this worker would cut its map output into different blocks than the others, and
  /// repeated tasks would look nondeterministic.
  public var memoryBytes = 2 << 30
  /// The folder for spill files.
  public var spillFolder = "/tmp"
  /// Whether to read input through file descriptors from a driver on the same machine, instead of
  /// over the network.
  public var usesLocalFiles = true
  /// Folders of a shared file system, in which this worker reads input and writes output itself,
  /// with its own permissions. Drivers must see them under the same paths.
  public var sharedFolders: [String] = []
  /// Whether to run streaming jobs. If true, anyone who can submit a job can run any command here.
  public var allowsCommands = false
  /// The number of jobs to work on at once, as far as each gets 300 MiB. A cluster runs as many as
  /// all its workers take.
  public var jobsMax = 4

  /// Makes a configuration with defaults.
  public init() {}
}
