internal import CycladesPaxos
internal import CycladesReplication
internal import CycladesTransport

/// The command-line options of `MapReduceMain`.
enum JobOptions {
  /// The options of `pipe`.
  static let pipe: [String: CommandArguments.Arity] = [
    "bad-records": .one, "memory": .one, "format": .one, "escape-formulas": .flag, "encoding": .one,
    "separator": .one, "decimal": .one, "header": .flag, "no-header": .flag, "missing": .one,
    "quoting": .one, "totals": .one, "title-lines": .one, "verbatim": .flag, "short-rows": .one,
    "type": .one, "time-zone": .one, "absent": .one,
  ]
  /// The options of every role that connects.
  private static let secret: [String: CommandArguments.Arity] = [
    "secret-file": .one, "insecure": .flag,
  ]
  /// The options for running a job.
  static let run = pipe.merging(secret) { $1 }.merging([
    "input": .several, "second-input": .several,
    "output": .one, "workers": .one, "threads": .one, "partitions": .one,
    "split": .one, "compress": .one, "rounds": .one, "overwrite": .flag, "no-sync": .flag,
    "trace": .one, "cluster": .one, "driver": .one, "home": .one, "compress-shuffle": .flag,
    "launch": .one, "launch-option": .one, "image": .one, "volume": .one,
  ]) { $1 }
  /// The options of `node`.
  static let node = secret.merging([
    "ledger": .one, "node": .one, "peers": .one, "listen": .one, "founding-wait": .one,
  ]) { $1 }
  /// The options of `worker`.
  static let worker = secret.merging([
    "cluster": .one, "listen": .one, "memory": .one, "spill": .one, "shared": .one,
    "allow-commands": .flag, "max-jobs": .one,
  ]) { $1 }
  /// The options of `list` and `cancel`.
  static let query = secret.merging(["cluster": .one]) { $1 }

  /// Builds a job's configuration. The positional arguments are the job's name and arguments.
  static func configuration(_ arguments: CommandArguments, output: String? = nil) throws
    -> JobConfiguration
  {
    guard let job = arguments.rest.first else {
      throw MapReduceError(.usage, "no job name given; use --help to list the jobs")
    }
    var configuration = try Values(
      input: arguments.all("input") + arguments.all("second-input"),
      output: output ?? arguments.required("output"),
      compress: arguments.value("compress") ?? JobOptionDefaults.compress,
      memory: arguments.value("memory") ?? JobOptionDefaults.memory,
      format: arguments.value("format"), encoding: arguments.value("encoding"),
      trace: arguments.value("trace"), badRecords: arguments.number("bad-records", or: 0),
      threads: arguments.number("threads", or: 0),
      split: arguments.number("split", or: JobOptionDefaults.split),
      partitions: arguments.number("partitions"), workers: arguments.number("workers"),
      escapeFormulas: arguments.has("escape-formulas"), overwrite: arguments.has("overwrite"),
      compressShuffle: arguments.has("compress-shuffle"), noSync: arguments.has("no-sync")
    ).configuration(job: job, defaultWorkers: 0, namesColumns: false)
    configuration.arguments = Array(arguments.rest.dropFirst())
    if arguments.has("second-input") {
      configuration.secondTableStart = arguments.all("input").count
    }
    configuration.table = try table(arguments)
    configuration.note = { printToStandardError($0) }
    return configuration
  }

  private struct Values: JobOptionValues {
    let input: [String]
    let output: String
    let compress: String
    let memory: String
    let format: String?
    let encoding: String?
    let trace: String?
    let badRecords: Int
    let threads: Int
    let split: Int
    let partitions: Int?
    let workers: Int?
    let escapeFormulas: Bool
    let overwrite: Bool
    let compressShuffle: Bool
    let noSync: Bool
  }

  private static func table(_ arguments: CommandArguments) throws -> TableOptions {
    var table = try TableOptions(
      separator: arguments.value("separator"), decimal: arguments.value("decimal"),
      quoting: arguments.value("quoting"), totals: arguments.value("totals"),
      missing: arguments.all("missing"), shortRows: arguments.value("short-rows"),
      types: arguments.all("type"))
    if arguments.has("header") || arguments.has("no-header") {
      table.hasHeader = arguments.has("header")
    }
    table.titleLines = try arguments.number("title-lines")
    table.timeZone = arguments.value("time-zone")
    table.absentProperties = arguments.all("absent").flatMap {
      $0.split(separator: ",").map(\.trimmed)
    }
    table.isVerbatim = arguments.has("verbatim")
    return table
  }

  static func launch(_ arguments: CommandArguments) throws -> LaunchPlan? {
    var plan = try LaunchPlan(
      engine: arguments.value("launch"), workers: arguments.number("workers", or: 2),
      options: arguments.all("launch-option"), image: arguments.value("image"),
      volumes: arguments.all("volume"))
    if arguments.has("driver") { plan?.driver = try driverAddress(arguments) }
    return plan
  }

  /// The address at which the driver serves workers. `--home` is another name for `--driver`.
  static func driverAddress(_ arguments: CommandArguments) throws -> SocketAddress {
    let option = arguments.has("driver") ? "driver" : "home"
    return try address(arguments.value(option) ?? "127.0.0.1:0", option)
  }

  /// The addresses given with `--cluster`, if any.
  static func addresses(_ arguments: CommandArguments) throws -> [SocketAddress] {
    try (arguments.value("cluster") ?? "").split(separator: ",").map {
      try address(String($0), "cluster")
    }
  }

  /// Reads the address that an option names.
  static func address(_ text: String, _ option: String) throws -> SocketAddress {
    do { return try SocketAddress(parsing: text) } catch {
      throw MapReduceError(.usage, "--\(option): invalid address '\(text)'", cause: error)
    }
  }

  /// Builds the configuration of a node's job log replica.
  static func replica(_ arguments: CommandArguments) throws -> ReplicaConfiguration {
    guard let node = UInt32(exactly: try arguments.number("node", or: 1)) else {
      throw MapReduceError(.usage, "--node must be one of the node IDs in --peers")
    }
    var peers: [NodeID: SocketAddress] = [:]
    for item in (arguments.value("peers") ?? "\(node)=127.0.0.1:0").split(separator: ",") {
      let sides = item.split(separator: "=", maxSplits: 1)
      guard sides.count == 2, let number = UInt32(sides[0]),
        peers.updateValue(try address(String(sides[1]), "peers"), forKey: NodeID(number)) == nil
      else {
        throw MapReduceError(
          .usage, "--peers: invalid entry '\(item)'; expected ID=HOST:PORT with a unique ID")
      }
    }
    var configuration = ReplicaConfiguration(
      cluster: "mapreduce", node: NodeID(node), peers: peers,
      directory: try arguments.required("ledger"))
    configuration.foundingWait = try arguments.number("founding-wait").map { .seconds($0) }
    return configuration
  }
}
