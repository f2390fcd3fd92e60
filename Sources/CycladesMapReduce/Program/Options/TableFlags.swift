internal import ArgumentParser

/// The options of jobs that read tables.
package struct TableFlags: ParsableArguments {
  @Option(help: ArgumentHelp("The character between fields, 'tab' or 'space'.", valueName: "char"))
  var separator: String?

  @Option(help: ArgumentHelp("The decimal mark: point or comma.", valueName: "mark"))
  var decimal: String?

  @Flag(inversion: .prefixedNo, help: "Whether the first row names the columns.")
  var header: Bool?

  @Option(help: ArgumentHelp("The number of lines above the table.", valueName: "count"))
  var titleLines: Int?

  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp(
      "The cells that stand for no value. (default: NA,N/A,#N/A,null,NaN,\\N)",
      valueName: "text,..."))
  var missing: [String] = []

  @Option(
    help: ArgumentHelp(
      "How a quoted field escapes quotes: doubled, backslash, or off.", valueName: "kind"))
  var quoting: String?

  @Option(
    help: ArgumentHelp(
      "What to do with a row labelled 'Total': keep or skip.", valueName: "action"))
  var totals: String?

  @Option(
    help: ArgumentHelp(
      "What to do with rows that lack their last fields: fill or refuse. (default: refuse)",
      valueName: "action"))
  var shortRows: String?

  @Option(
    help: ArgumentHelp(
      "A column's type: text, number, date, date:FORMAT as in date:%d.%m.%y, or duration:UNIT. Repeatable.",
      valueName: "column=type"))
  var type: [String] = []

  @Option(
    parsing: .unconditional,
    help: ArgumentHelp(
      "The time zone for calendar groups and times without an offset, such as Europe/Rome.",
      valueName: "zone"))
  var timeZone: String?

  @Flag(help: "Keep blanks around cells, and do not normalise Unicode to NFC.")
  var verbatim = false

  package init() {}

  package func options() throws -> TableOptions {
    var options = try TableOptions(
      separator: separator, decimal: decimal, quoting: quoting, totals: totals, missing: missing,
      shortRows: shortRows, types: type)
    (options.hasHeader, options.titleLines, options.isVerbatim) = (header, titleLines, verbatim)
    options.timeZone = timeZone
    return options
  }
}
