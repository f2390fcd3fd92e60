public import CycladesMapReduce
import CycladesReplication
internal import CycladesTransport
internal import FoundationEssentials
public import Logging

extension JobRegistry {
  /// A copy of this registry whose jobs can write to a store.
  ///
  /// Drivers and workers both need it. `MapReduceMain` applies it automatically.
  public var withStores: JobRegistry {
    var jobs = self
    jobs.openStore = { try StoreParts($0) }
    jobs.withStore = {
      try await MapReduce.withStore($0, jobs: $1, logger: $2, cancellation: $3, $4)
    }
    return jobs
  }
}

extension MapReduce {
  /// Runs a job whose inputs, output or both may be keys of a store, named as a ``StorePlace``.
  ///
  /// ```swift
  /// var job = JobConfiguration(
  ///   job: "wordcount", inputs: ["redis://10.0.0.1:7001/review:"],
  ///   output: "redis://10.0.0.1:7001/word:")
  /// let jobs = JobRegistry.builtin.withStores
  /// let summary = try await MapReduce.withStore(job, jobs: jobs, logger: logger) { job in
  ///   try await MapReduce.onThread {
  ///     try MapReduce.run(job, jobs: jobs, logger: logger, cancellation: $0)
  ///   }
  /// }
  /// ```
  ///
  /// Input: every string key with the prefix becomes a record, with the prefix removed. The record
  /// is `key TAB value`, or a pair if the job reads length-prefixed records. Each shard is read at
  /// a single log index that includes all previously acknowledged writes. For these records,
  /// `Emitter.path` ends in `.cyclades-store` and its folder is named after the prefix.
  ///
  /// Output: each record sets the prefix plus the key's text to the value's text, and the prefix
  /// plus `_SUCCESS` is set last. Unless it may overwrite, the job fails if any key has the prefix;
  /// in a large store that check takes a moment. Each shard is one output part, regardless of
  /// `partitions` and the job's partitioner. The workers write their parts in parallel once all are
  /// finished, so a job that fails earlier writes nothing.
  ///
  /// Every record is written exactly once, even if workers or the coordinator are lost. If this
  /// process dies or is cancelled during the write, running the job again gives the same keys and
  /// values.
  ///
  /// The `run` closure runs the job locally or on a cluster, with store inputs replaced by files,
  /// and is responsible for cancelling it. `cancellation` only interrupts the preparation.
  ///
  /// - Throws: `MapReduceError` if the job fails or a store is unreachable.
  public static func withStore(
    _ configuration: JobConfiguration, jobs: JobRegistry, logger: Logger,
    cancellation: JobCancellation = JobCancellation(),
    _ run: (JobConfiguration) async throws -> JobSummary
  ) async throws -> JobSummary {
    let target = StorePlace(configuration.output)
    guard target != nil || configuration.inputs.contains(where: { StorePlace($0) != nil }) else {
      return try await run(configuration)
    }
    let format = try jobs.records(of: configuration.job)
    let staging = try StagingFolder()
    defer { staging.remove() }
    var configuration = configuration
    var inputs: [String] = []
    for (index, input) in configuration.inputs.enumerated() {
      guard let place = StorePlace(input) else {
        inputs.append(input)
        continue
      }
      // The name appears in `Emitter.path`, by which a job can tell its inputs apart.
      let name = String(decoding: place.prefix.utf8.prefix(200), as: UTF8.self)
        .replacing("/", with: "_")
      let folder = URL(filePath: "\(staging.path)/\(index)-\(name)")
      try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: false)
      inputs += try await StoreSnapshot(
        of: place, for: format, isTable: jobs.readsTables(configuration.job), in: folder,
        logger: logger
      )
      .take(cancellation, skippedMax: configuration.badRecordLimit)
    }
    configuration.inputs = inputs
    guard let target else { return try await run(configuration) }
    return try await write(configuration, to: target, staging, logger, cancellation, run)
  }

  private static func write(
    _ configuration: JobConfiguration, to place: StorePlace, _ staging: StagingFolder,
    _ logger: Logger, _ cancellation: JobCancellation,
    _ run: (JobConfiguration) async throws -> JobSummary
  ) async throws -> JobSummary {
    guard configuration.format == .text, configuration.compression == .none else {
      throw MapReduceError(
        .usage,
        "cannot write to \(place): a store takes only uncompressed text; remove --format and "
          + "--compress")
    }
    return try await withReactors(logger: logger) { reactors in
      let executor = reactors.next()
      let output = try await StoreOutput.begin(
        at: place, overwrites: configuration.overwrites, on: executor, cancellation: cancellation)
      let heartbeat = Task(executorPreference: executor) { await output.keepAlive() }
      defer { heartbeat.cancel() }
      do {
        var configuration = configuration
        // The driver still needs a folder for the manifest and markers.
        configuration.output = staging.path + "/output"
        configuration.format = .textPairs
        configuration.partitions = output.writing.shards.count
        configuration.store = try output.description
        let summary = try await run(configuration)
        try await output.complete(job: configuration.job)
        return summary
      } catch {
        guard await output.abandon(), let error = error as? MapReduceError else { throw error }
        throw MapReduceError(
          error.code,
          "\(error.message); \(place) holds partial output; run the same job again to complete it",
          cause: error.cause)
      }
    }
  }
}
