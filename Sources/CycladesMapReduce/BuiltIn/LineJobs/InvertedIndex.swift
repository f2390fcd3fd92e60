/// Lists, for every word, the files it occurs in, in order of the input and each once.
public struct InvertedIndex: ReducingJob {
  /// `index`
  public static let name = "index"
  /// Input may be split between any two words.
  public static let records = RecordFormat.text

  private var seen: Set<ByteString> = []

  /// Takes no arguments.
  public init(arguments: [String]) throws {
    guard arguments.isEmpty else {
      throw MapReduceError(.usage, "index takes no arguments, not '\(arguments[0])'")
    }
  }

  /// Emits the file's path for every distinct word in the chunk.
  public mutating func map(_ text: RawSpan, into output: inout Emitter<ByteString, String>) {
    seen.removeAll(keepingCapacity: true)
    let path = output.path
    text.forEachWord { word in
      if seen.insert(ByteString(word.copied())).inserted { output.emit(word, path) }
    }
  }

  /// Writes the paths, with commas between them.
  public func reduce(
    _ word: ByteString, _ paths: inout Values<String>, into output: inout ReduceOutput
  ) throws {
    var files: [String] = []
    // Compare bytes, because different file names can be equal as `String`s.
    var known: Set<ByteString> = []
    while let path = try paths.next() {
      // Values come in order of the input, so the same file mostly follows itself.
      if files.last?.utf8.elementsEqual(path.utf8) == true { continue }
      if known.insert(ByteString(Array(path.utf8))).inserted { files.append(path) }
    }
    output.emit(files.joined(separator: ","))
  }
}
