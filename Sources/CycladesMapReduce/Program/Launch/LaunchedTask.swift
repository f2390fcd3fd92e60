internal import CycladesReplication
internal import Glibc
internal import CycladesTransport
internal import FoundationEssentials

/// One task of Slurm, or one pod of Kubernetes. Each keeps a worker running. The first also runs
/// the node, and in Kubernetes the driver.
///
/// One node is enough, because a launched cluster ends with its driver anyway.
package final class LaunchedTask {
  private let program: [String]
  private let memory: String
  private let cancellation: JobCancellation
  private let folder: StagingFolder
  private var node: PipedProcess?
  private var worker:
    (process: PipedProcess, cluster: SocketAddress, since: ContinuousClock.Instant)?
  private var earlyExits = 0
  /// Where the node and the worker find the secret, unless they inherit that.
  private var variables: [String: String] = [:]

  static let port = 7400
  private static let clusterVariable = "CYCLADES_LAUNCHED_CLUSTER"

  /// The cluster of a driver that a task has started.
  static var cluster: JobCluster? {
    guard let text = environmentVariable(clusterVariable),
      let node = try? SocketAddress(parsing: text)
    else { return nil }
    var cluster = JobCluster(nodes: [node])
    cluster.listen = node.withPort(0)
    return cluster
  }

  /// The command of a task. For Kubernetes, the node's host and the driver's arguments follow.
  static func arguments(_ engine: LaunchPlan.Engine, _ job: JobConfiguration) -> [String] {
    ["launched", engine.rawValue, "\(max(300, job.memoryBytes >> 20))"]
  }

  static func nodeAddress(in line: String) -> SocketAddress? {
    line.firstRange(of: "takes jobs at ").flatMap {
      try? SocketAddress(parsing: String(line[$0.upperBound...]))
    }
  }

  /// Runs the task, given the arguments after `launched`, and returns its exit code.
  package static func run(_ arguments: [String], prefix: [String], _ cancellation: JobCancellation)
    throws -> Int32
  {
    guard let engine = LaunchPlan.Engine(rawValue: arguments.first ?? ""),
      arguments.count >= (engine == .slurm ? 2 : 4),
      environmentVariable(engine == .slurm ? "SLURM_PROCID" : "JOB_COMPLETION_INDEX") != nil
    else { throw MapReduceError(.usage, "'launched' is run by --launch, not by hand") }
    let task = try LaunchedTask(prefix: prefix, memory: arguments[1], cancellation)
    return try engine == .slurm
      ? task.runInSlurm() : task.runInPod(host: arguments[2], driver: arguments[3...])
  }

  private init(prefix: [String], memory: String, _ cancellation: JobCancellation) throws {
    (program, self.memory, self.cancellation) = (
      [LaunchPlan.program] + prefix, memory, cancellation
    )
    folder = try StagingFolder()
  }

  deinit {
    (worker, node) = (nil, nil)
    folder.remove()
  }

  private func runInSlurm() throws -> Int32 {
    guard let secret = readLine().flatMap(LaunchSecret.init(line:)) else {
      throw MapReduceError(.usage, "srun has passed on no secret; do not redirect its input")
    }
    // Only this user can enter the folder.
    let file = folder.path + "/secret"
    try OpenFile(creating: file).write(Array(secret.text.utf8))
    variables = secret.variables(file: file)
    if environmentVariable("SLURM_PROCID") == "0" {
      let address = try startNode(at: .ofThisMachine())
      try OpenFile.standardOutput.write(Array("takes jobs at \(address)\n".utf8))
    }
    guard let line = readLine() else { return 0 }
    let isWatching = startThread(name: "stdin") { [cancellation] in
      while readLine() != nil {}
      cancellation.cancel()
    }
    guard isWatching else { throw MapReduceError.noThread }
    let address = try SocketAddress(parsing: line)
    while !cancellation.isCancelled { try supervise(address) }
    return 0
  }

  private func runInPod(host: String, driver arguments: ArraySlice<String>) throws -> Int32 {
    // Not 0 or 1, so that Kubernetes replaces a pod that was evicted.
    let interrupted = 128 + SIGTERM
    guard environmentVariable("JOB_COMPLETION_INDEX") == "0" else {
      while !cancellation.isCancelled {
        // The name appears when pod 0 starts, and moves if that is replaced.
        let address = (try? SocketAddress(host: host, port: Self.port)) ?? worker?.cluster
        for _ in 0..<20 where !cancellation.isCancelled {
          if let address { try supervise(address) } else { usleep(50_000) }
        }
      }
      return interrupted
    }
    let address = try startNode(
      at: SocketAddress(host: environmentVariable("POD_IP") ?? "", port: Self.port))
    let driver = try ChildProcess.spawnBoundToThread(
      program[0], arguments: [program[0]] + arguments,
      variables: [Self.clusterVariable: "\(address)"])
    var isStopping = false
    while true {
      try supervise(address)
      if cancellation.isCancelled, !isStopping {
        driver.signal(SIGTERM)
        isStopping = true
      }
      switch driver.poll() {
      case .exited(let code): return isStopping && code != 0 ? interrupted : code
      case .signalled(let signal): return 128 + signal
      case nil: continue
      }
    }
  }

  private func startNode(at address: SocketAddress) throws -> SocketAddress {
    let ledger = folder.path + "/ledger"
    node = try PipedProcess(
      program + ["node", "--ledger", ledger, "--listen", "\(address)"], variables: variables)
    while true {
      try checkNode(milliseconds: 50)
      if let bound = node?.output.takeLines().compactMap(Self.nodeAddress).first { return bound }
    }
  }

  private func checkNode(milliseconds: Int32) throws {
    guard let node else { return }
    node.pump(milliseconds: milliseconds)
    node.errors = node.errors.suffix(4096)
    guard node.termination != nil else { return }
    throw MapReduceError(
      .ledger, "the launched node has ended: \(node.errors.takeLines().last ?? "it was killed")")
  }

  /// Waits a moment, and starts a worker if there is none for this cluster.
  private func supervise(_ cluster: SocketAddress) throws {
    try checkNode(milliseconds: 0)
    if let worker, worker.cluster == cluster {
      worker.process.pump(milliseconds: 50)
      worker.process.output = []
      for line in worker.process.errors.takeLines() { printToStandardError(line) }
      guard let termination = worker.process.termination else { return }
      if case .exited = termination, .now - worker.since < .seconds(10) { earlyExits += 1 }
      guard earlyExits < 5 else {
        throw MapReduceError(.worker, "the launched worker keeps exiting")
      }
    }
    let options = [
      "--cluster", "\(cluster)", "--listen", cluster.host.contains(":") ? "[::]:0" : "0.0.0.0:0",
      "--memory", memory, "--spill", folder.path, "--shared", "/", "--allow-commands",
    ]
    worker = (try PipedProcess(program + ["worker"] + options, variables: variables), cluster, .now)
  }
}
