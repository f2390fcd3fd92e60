import ArgumentParser
import CycladesJobs
import CycladesMapReduce

struct GroupByCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "groupby", abstract: "Count, sum or average the rows of each group.",
    usage: "cyclades mapreduce groupby --by city --count --sum amount --input PATH --output -",
    discussion: """
      A column is its name, in any letter case, or its number from 1. The output has the groups \
      in key order, and the aggregates in the order of their flags. Sums are exact. Every \
      aggregate but --count passes over missing cells. --by also takes year(COLUMN), \
      month(COLUMN), day(COLUMN) and hour(COLUMN). An aggregate also takes a formula with +, - \
      and *, such as 'price*quantity'.
      """)

  @Option(
    help: ArgumentHelp(
      "The columns to group by. Without any, all rows are one group.", valueName: "column,..."))
  var by: [String] = []

  @Flag(help: "Count rows. This is the default aggregate.")
  var count = false

  @Option(help: ArgumentHelp("Add up a column.", valueName: "column"))
  var sum: [String] = []

  @Option(help: ArgumentHelp("Average a column.", valueName: "column"))
  var mean: [String] = []

  @Option(help: ArgumentHelp("Find the least number or date.", valueName: "column"))
  var min: [String] = []

  @Option(help: ArgumentHelp("Find the greatest number or date.", valueName: "column"))
  var max: [String] = []

  @Option(help: ArgumentHelp("Find the exact median.", valueName: "column"))
  var median: [String] = []

  @Option(
    help: ArgumentHelp(
      "Find an exact, interpolated percentile, as in 95:latency.", valueName: "percent:column"))
  var percentile: [String] = []

  @Option(help: ArgumentHelp("Count different values.", valueName: "column"))
  var distinct: [String] = []

  @Option(
    name: .customLong("where"),
    help: ArgumentHelp(
      "Keep only rows such as 'city=Oslo', 'paid<due', 'day>=2024-01-31' or 'v!=null'. Repeatable.",
      valueName: "condition"))
  var filters: [String] = []

  @OptionGroup(title: "Table (detected unless given)") var table: TableFlags
  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    let aggregates = aggregates(inOrderOf: CommandLine.arguments)
    let hasFlags = !(by.isEmpty && aggregates.isEmpty && filters.isEmpty)
    guard hasFlags else {
      throw ValidationError("groupby needs --by, or an aggregate such as --sum")
    }
    let step = TableGroupBy(
      by: by, aggregates: aggregates.isEmpty ? [.init(.count, of: nil)] : aggregates,
      filters: filters)
    try await flags.run("groupby", step, table) { if by.isEmpty { $0.partitions = 1 } }
  }

  /// The parser keeps the order of one option's values, but not that of different options.
  private func aggregates(inOrderOf words: [String]) -> [TableGroupBy.Aggregate] {
    var columns: [TableGroupBy.Function: [String?]] = [
      .count: count ? [nil] : [], .sum: sum, .mean: mean, .min: min, .max: max, .distinct: distinct,
      .median: median, .percentile: percentile,
    ]
    return words.compactMap { word in
      guard word.hasPrefix("--"),
        let function = TableGroupBy.Function(
          rawValue: String(word.dropFirst(2).prefix { $0 != "=" })),
        columns[function]?.isEmpty == false
      else { return nil }
      return TableGroupBy.Aggregate(function, of: columns[function]?.removeFirst())
    }
  }
}

struct TopKCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "topk", abstract: "Keep the rows of each group that have the largest numbers.",
    usage: "cyclades mapreduce topk --by city --order amount --count 3 --input PATH --output -",
    discussion: """
      Rows without a number are left out. Of equal rows, the first in the input wins.
      """)

  @Option(
    help: ArgumentHelp(
      "The columns to group by. Without any, all rows are one group.", valueName: "column,..."))
  var by: [String] = []

  @Option(help: ArgumentHelp("The numbers or dates to rank by.", valueName: "column,..."))
  var order: [String] = []

  @Flag(help: "Keep the smallest instead.")
  var ascending = false

  @Option(help: "The number of rows per group. (default: 10)")
  var count: Int?

  @Option(help: ArgumentHelp("The columns to write. (default: all)", valueName: "column,..."))
  var columns: [String] = []

  @OptionGroup(title: "Table (detected unless given)") var table: TableFlags
  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    guard !order.isEmpty, count ?? 1 > 0 else {
      throw ValidationError("topk needs --order, and a --count of at least 1")
    }
    let step = TableSort(
      groups: by, order: order, isNumeric: true, isDescending: !ascending, limit: count ?? 10,
      columns: columns)
    try await flags.run("topk", step, table)
  }
}

struct JoinCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join", abstract: "Join two tables, or a table and a store.",
    usage: "cyclades mapreduce join --left PATH --right PATH --on customer=id --output -",
    discussion: """
      The output has the left columns, then the right ones but for the key, in the order of the \
      key. Numbers, and keys with a type, compare by value. A missing key \
      matches nothing. A store has the columns 'key' and 'value'.
      """)

  @Option(parsing: .upToNextOption, help: ArgumentHelp("The left table.", valueName: "path"))
  var left: [String] = []

  @Option(
    parsing: .upToNextOption,
    help: ArgumentHelp("The right table, or redis://HOST:PORT/PREFIX.", valueName: "path"))
  var right: [String] = []

  @Option(
    help: ArgumentHelp(
      "The key, with its name on the right if that differs. Repeatable.",
      valueName: "column[=column]"))
  var on: [String] = []

  @Option(
    help: ArgumentHelp(
      "inner, or left to keep rows without a match. (default: inner)", valueName: "kind"))
  var how: String?

  @OptionGroup(title: "Table (detected unless given)") var table: TableFlags
  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    guard !left.isEmpty, !right.isEmpty, !on.isEmpty, flags.options.input.isEmpty else {
      throw ValidationError("join needs --left, --right and --on, in place of --input")
    }
    guard [nil, "inner", "left"].contains(how) else {
      throw ValidationError("--how must be inner or left")
    }
    guard left.allSatisfy({ StorePlace($0) == nil }) else {
      throw ValidationError("a store can only be --right")
    }
    let isStored = right.contains { StorePlace($0) != nil }
    let keys = on.flatMap { $0.contains("=") ? $0.split(separator: ",") : [$0[...]] }
      .map {
        $0.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
      }
    let step = TableJoin(
      leftInputs: left.count, leftKeys: keys.map { $0[0] },
      rightKeys: keys.map { $0.count > 1 ? $0[1] : isStored ? "key" : $0[0] },
      keepsUnmatched: how == "left")
    try await flags.run("join", step, table) { $0.inputs = left + right }
  }
}

struct SortCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sort", abstract: "Sort lines, or the rows of a table.",
    usage: "cyclades mapreduce sort [--by amount] [--numeric] --input PATH --output -",
    discussion: """
      Text sorts by its bytes, and dates and the types of Parquet by value. \
      Each column may have a type and a direction, as \
      in --by 'city,amount:number:desc,day:date'. Equal rows keep their order, and missing \
      numbers come last. The parts of the output are in order too.
      """)

  @Option(
    help: ArgumentHelp(
      "The columns to sort by. Without any, the input is lines, not a table.",
      valueName: "column,..."))
  var by: [String] = []

  @Flag(help: "Compare numbers: those in the columns, or at the start of each line.")
  var numeric = false

  @Flag(help: "Put the largest first.")
  var descending = false

  @Option(
    help: ArgumentHelp("With --by, the columns to write. (default: all)", valueName: "column,..."))
  var columns: [String] = []

  @OptionGroup(title: "Table (detected unless given)") var table: TableFlags
  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    let hasFlags = !(by + columns).isEmpty || numeric || descending
    guard hasFlags else { return try await flags.run("sort", table) }
    guard by.isEmpty else {
      return try await flags.run(
        "sort",
        TableSort(order: by, isNumeric: numeric, isDescending: descending, columns: columns), table)
    }
    guard columns.isEmpty else { throw ValidationError("--columns needs --by") }
    let step = LineSort(
      isNumeric: numeric, isDescending: descending, decimalMark: try table.options().decimalMark)
    try await flags.run("sort", step, table) { $0.table.decimalMark = nil }
  }
}

struct KMeansCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "kmeans", abstract: "Cluster rows by their numbers, in any dimension.",
    usage: "cyclades mapreduce kmeans --k 3 [--columns x,y,z] --input PATH --output -",
    discussion: """
      Writes the size and centre of each cluster. Distances are Euclidean, and columns are not \
      scaled. Rows with a missing coordinate are left out and counted.
      """)

  @Option(name: [.long, .short], help: ArgumentHelp("The number of clusters.", valueName: "count"))
  var k: Int?

  @Option(
    help: ArgumentHelp(
      "The coordinates. (default: all columns of numbers)", valueName: "column,..."))
  var columns: [String] = []

  @OptionGroup(title: "Table (detected unless given)") var table: TableFlags
  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    guard let k else { throw ValidationError("kmeans needs --k, the number of clusters") }
    try await flags.run("kmeans", flags.configuration("kmeans", table)) {
      try JobStages($0, $1, run: $2).kMeans(k: k, columns: columns, rounds: flags.rounds ?? 100)
    }
  }
}

struct PageRankCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pagerank", abstract: "Rank the pages of an edge list.",
    usage: "cyclades mapreduce pagerank [--from src --to dst] --input PATH --output -",
    discussion: """
      The ranks add up to 1, and a repeated edge counts once.
      """)

  @Option(
    help: ArgumentHelp(
      "The page that links. (default: source, src, from, origin, or 1)", valueName: "column"))
  var from: String?

  @Option(
    help: ArgumentHelp(
      "The page that is linked to. (default: target, dst, to, destination, or 2)",
      valueName: "column"))
  var to: String?

  @Option(
    help: ArgumentHelp(
      "The share of a rank that comes from links. (default: 0.85)", valueName: "factor"))
  var damping: Double?

  @OptionGroup(title: "Table (detected unless given)") var table: TableFlags
  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    let edges = try flags.configuration("pagerank", table)
    let hasFlags = from != nil || to != nil || damping != nil || edges.table != TableOptions()
    try await flags.run("pagerank", edges) { job, cancellation, run in
      let stages = try JobStages(job, cancellation, run: run)
      defer { withExtendedLifetime(stages) {} }
      guard try hasFlags || !stages.mayHaveRanks() else {
        throw MapReduceError(
          .usage,
          "the input has more than two columns, and the second may be a rank. Give one edge in each "
            + "row, and name its columns, as in --from 1 --to 2")
      }
      return try stages.pageRank(
        from: from, to: to, damping: damping ?? 0.85, rounds: flags.rounds ?? 100)
    }
  }
}
