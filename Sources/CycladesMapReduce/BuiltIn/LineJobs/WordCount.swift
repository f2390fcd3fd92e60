/// Counts words: runs of bytes between ASCII white space, whatever their encoding.
///
/// The same words as `tr -s '[:space:]' '\n' | sort | uniq -c` finds in the C locale, but for the
/// empty word that `tr` makes of white space at the very beginning.
public struct WordCount: CombiningJob {
  /// Sums the counts.
  public typealias Combine = Sum<Int>

  /// `wordcount`
  public static let name = "wordcount"
  /// Input may be split between any two words.
  public static let records = RecordFormat.text
  /// `word` and `count`.
  public static let columns = (key: "word", value: "count")

  /// Takes no arguments.
  public init(arguments: [String]) throws {
    guard arguments.isEmpty else {
      throw MapReduceError(.usage, "wordcount takes no arguments, not '\(arguments[0])'")
    }
  }

  /// Emits one for every word.
  @inlinable
  public func map(_ text: RawSpan, into output: inout Emitter<ByteString, Int>) {
    text.forEachWord { word in output.emit(word, 1) }
  }
}
