import ArgumentParser
import CycladesMapReduce

/// The options of the built-in jobs.
struct JobFlags: ParsableArguments {
  @OptionGroup var options: JobOptions

  @Option(
    help: ArgumentHelp("The most rounds of kmeans and pagerank. (default: 100)", valueName: "count")
  )
  var rounds: Int?

  @OptionGroup var ledger: LedgerOptions

  @Flag(help: "Print the summary as JSON, without progress; to standard error with --output -.")
  var json = false

  /// See `JobConfiguration.setFormat` for `namesColumns`.
  func configuration(_ name: String, namesColumns: Bool = true, _ table: TableFlags? = nil) throws
    -> JobConfiguration
  {
    guard rounds ?? 1 >= 1 else { throw ValidationError("the number of rounds must be at least 1") }
    var job = try options.configuration(job: name, namesColumns: namesColumns)
    if options.workers == nil, ledger.ledger != nil { job.workers = 2 }
    // Several parts would each be sorted by themselves.
    if options.partitions == nil, options.output == "-", table == nil { job.partitions = 1 }
    if let table { job.table = try table.options() }
    return job
  }
}
