import ArgumentParser
import CycladesMapReduce

struct GrepCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "grep", abstract: "Count each line that contains a text or matches a pattern.",
    usage: "cyclades mapreduce grep [-E] [-i] PATTERN --input PATH --output -",
    discussion: """
      Writes each different line once, with its count. The pattern is literal text unless -E is \
      given.
      """)

  @Argument(help: "The text to find.")
  var pattern: [String] = []

  @Flag(
    name: [.long, .customShort("E")], help: "The pattern is a Perl-compatible regular expression.")
  var regex = false

  @Flag(name: .shortAndLong, help: "Ignore letter case, in any script.")
  var ignoreCase = false

  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    guard regex || ignoreCase, pattern.count == 1 else {
      return try await flags.run("grep", arguments: pattern)
    }
    try await flags.run("grep", GrepPattern(pattern[0], isLiteral: !regex, ignoresCase: ignoreCase))
  }
}

struct WordCountCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "wordcount", abstract: "Count each word.",
    usage: "cyclades mapreduce wordcount --input PATH --output DIR",
    discussion: """
      A word is any bytes between ASCII white space, so 'The', 'the' and 'the.' are three words.
      """)

  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    try await flags.run("wordcount")
  }
}

struct IndexCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "index", abstract: "List the files in which each word occurs.",
    usage: "cyclades mapreduce index --input PATH --output DIR",
    discussion: """
      Words are those of wordcount.
      """)

  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    try await flags.run("index")
  }
}

struct StreamCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "stream", abstract: "Run commands in any language as mapper and reducer.",
    usage: "cyclades mapreduce stream --mapper CMD [--reducer CMD] --input PATH --output DIR",
    discussion: """
      As in Hadoop Streaming, commands read and write lines, and the key is what precedes the \
      first tab. Combiner and reducer get their lines sorted by key. A line \
      'reporter:counter:GROUP,NAME,AMOUNT' on standard error adds to a counter. A command that \
      fails is tried four times.
      """)

  @Option(
    help: ArgumentHelp("The shell command that turns input lines into pairs.", valueName: "command")
  )
  var mapper: String

  @Option(
    help: ArgumentHelp(
      "A command that shrinks a mapper's output before the shuffle.", valueName: "command"))
  var combiner: String?

  @Option(
    help: ArgumentHelp(
      "The command that writes the output. (default: the sorted pairs)", valueName: "command"))
  var reducer: String?

  @OptionGroup(title: "Input, output and execution") var flags: JobFlags

  func run() async throws {
    try await flags.run("stream", StreamJob(mapper: mapper, combiner: combiner, reducer: reducer))
  }
}
