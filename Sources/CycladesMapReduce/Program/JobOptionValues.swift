/// The options of a job as the user typed them. `cyclades mapreduce` and `MapReduceMain` parse their
/// own command lines, and leave the meaning to this protocol.
package protocol JobOptionValues {
  var input: [String] { get }
  var output: String { get }
  var format: String? { get }
  var escapeFormulas: Bool { get }
  var encoding: String? { get }
  var badRecords: Int { get }
  var overwrite: Bool { get }
  var compress: String { get }
  var partitions: Int? { get }
  var workers: Int? { get }
  var threads: Int { get }
  var memory: String { get }
  var split: Int { get }
  var compressShuffle: Bool { get }
  var noSync: Bool { get }
  var trace: String? { get }
}

/// The defaults that help pages show.
package enum JobOptionDefaults {
  package static let (compress, memory, split) = ("none", "2048", 32)
}

extension JobOptionValues {
  package func configuration(
    job name: String, defaultWorkers: Int, namesColumns: Bool
  ) throws -> JobConfiguration {
    var job = JobConfiguration(job: name, inputs: input, output: output)
    job.workers = workers ?? defaultWorkers
    job.partitions = partitions
    job.splitBytes = mebibytes(split)
    job.badRecordLimit = badRecords
    job.memoryBytes = try memoryBudget(memory)
    job.threads = threads
    job.encoding = encoding
    try job.setFormat(format, namesColumns: namesColumns, escapesFormulas: escapeFormulas)
    job.compression = try choice(compress, of: "compress")
    job.compressesShuffle = compressShuffle
    job.overwrites = overwrite
    job.syncs = !noSync
    job.trace = trace
    return job
  }
}

/// The bytes that a value of `--memory` stands for.
package func memoryBudget(_ text: String) throws -> Int {
  guard let bytes = Int(text).map(mebibytes) ?? parseByteSize(text) else {
    throw MapReduceError(
      .usage, "--memory: '\(text)' is neither a number of MiB nor a size such as 4GB")
  }
  return bytes
}

/// Converts MiB to bytes, saturating on overflow so that range checks still fail.
private func mebibytes(_ count: Int) -> Int {
  let (bytes, isTooLarge) = count.multipliedReportingOverflow(by: 1 << 20)
  return isTooLarge ? count.signum() * Int.max : bytes
}
