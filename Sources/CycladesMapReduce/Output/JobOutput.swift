internal import Logging

/// The place of a job's parts, claimed for one job: an `OutputFolder` or an `S3Output`.
protocol JobOutput: AnyObject {
  var path: String { get }

  /// Where an attempt at a part is written. Readers do not see it there.
  func temporaryPath(partition: Int, attempt: Int) -> String
  /// Keeps the attempt that was committed.
  func publish(partition: Int, attempt: Int) throws
  /// Removes everything but the given parts, and returns the partitions of those that are intact.
  func clear(keeping parts: [Int: CommittedPart], areSynced: Bool) throws -> Set<Int>
  /// Returns the path of each given part that is intact.
  func files(of parts: [Int: CommittedPart], areSynced: Bool) throws -> [Int: String]
  /// Commits the output; the job is done when this returns.
  func complete(job: String, arguments: [String], parts: [PartInfo], badRecords: [BadRecord]) throws
  /// Removes everything that the job wrote.
  func discard()
}

/// Opens the `temporaryPath` of a `JobOutput`.
func openPart(_ path: String) throws -> any PartFile {
  if let object = S3Path(path) { return try S3Upload(object) }
  return try LocalPartFile(path)
}

extension JobConfiguration {
  var layout: OutputLayout {
    OutputLayout(
      suffix: tableOutput?.isParquet == true
        ? ".parquet" : (tableOutput.map { ".\($0.format.rawValue)" } ?? "") + compression.suffix,
      isDataset: writesDataset || tableOutput != nil || S3Path(output) != nil)
  }

  /// Throws if a job with these inputs may not write its output. Changes nothing.
  func checkOutput(inputs: [String], files: [InputFile]) throws {
    if let path = S3Path(output) {
      return try S3Output.check(
        path, overwrites: overwrites, inputs, files, part: layout.name(of: 0))
    }
    try OutputFolder.check(output, overwrites: overwrites, for: files)
    if store.isEmpty { try OutputFolder.check(output, isOutside: inputs, part: layout.name(of: 0)) }
  }

  func claimOutput(partitions: Int, jobLogID: UInt64?, logger: Logger) throws -> any JobOutput {
    if let path = S3Path(output) {
      return try S3Output(
        claiming: path, job: job, overwrites: overwrites, layout: layout, partitions: partitions,
        jobLogID: jobLogID)
    }
    return try OutputFolder(
      claiming: output, job: job, overwrites: overwrites, layout: layout, jobLogID: jobLogID,
      logger: logger)
  }
}
