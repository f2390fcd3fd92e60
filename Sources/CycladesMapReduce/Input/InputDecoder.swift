import CycladesReplication

/// What a task needs to read input.
struct InputAccess {
  var files: any FileSource = LocalFiles()
  /// The encoding of all text by its name in iconv. Nil is UTF-8, or what a byte order mark says.
  var encoding: String?
  /// Where an archive is copied to if it cannot be read in place.
  var spillFolder = Files.temporaryFolder
  /// Whether the job reads tables, and so Parquet.
  var readsTables = false
}

/// The decoded content of a file, or of one file in an archive.
struct InputMember {
  let name: String
  let stream: PeekedStream
  /// Whether this is the file as it is stored. Any other member is read whole and in order.
  let isStored: Bool
  /// The encoding from which the text was converted to UTF-8, if it was.
  let encoding: String?
  /// The length of the byte order mark.
  let start: Int
  /// Set if the member is a Parquet file, whose `stream` is then of no use.
  var parquet: RangeSource?
}

/// Unwraps a file's compression, archives and encoding, which it recognises by content.
///
/// The planner cuts files without reading them. If a file turns out to need decoding, its first
/// segment yields all of it and the others nothing.
final class InputDecoder {
  static let headBytes = 64 << 10
  private static let depthLimit = 8

  private let segment: InputSegment
  private let access: InputAccess
  private let isText: Bool
  private let file: PeekedStream
  private let expansion: ExpansionLimit
  /// The stream that is being identified. It is kept across `InputNotReady`.
  private var layer: Layer?
  private var spool: SpooledStream?
  private var archives: [(reader: ArchiveReader, layer: Layer)] = []
  /// Whether reads may throw `InputNotReady`, after which libarchive cannot resume.
  private var suspends: Bool

  private struct Layer {
    var name: String
    var stream: PeekedStream
    var depth = 0
    /// In an archive, the files that were read, and one that was skipped.
    var entries: Set<[UInt8]> = []
    var hidden: String?
    var encoding: String?
  }

  /// Binary records may begin with any bytes, so unless `isText` is set only the name counts.
  init(_ segment: InputSegment, _ access: InputAccess, isText: Bool = true) throws {
    self.segment = segment
    self.access = access
    self.isText = isText && !segment.isFromStore
    let source = try access.files.open(segment.isWhole ? segment : segment.range(0..<1))
    suspends = source is any SuspendingStream
    file = PeekedStream(source, end: segment.fileByteCount)
    expansion = ExpansionLimit(of: segment)
    layer = Layer(name: segment.path, stream: file)
  }

  /// Returns the next member, or nil after the last. May throw `InputNotReady`.
  func next() throws -> InputMember? {
    while let current = try layer ?? nextEntry() {
      layer = current
      if isText { try current.stream.peek(Self.headBytes) }
      let kind = kind(of: current)
      if kind != .parquet, current.depth == 0, !segment.isWhole, file.rest == nil {
        guard kind == .text || segment.offset == 0 else { return nil }
        file.rest = try access.files.open(
          kind == .text ? segment : segment.range(0..<segment.fileByteCount))
      }
      if let member = try unwrap(current, kind) { return member }
    }
    try file.finish()
    return nil
  }

  private func kind(of layer: Layer) -> FileKind {
    let named = layer.depth == 0 ? InputCoding(path: layer.name) : .plain
    guard isText else { return named == .plain ? .text : .compressed(named) }
    let head = layer.stream.head
    let text: FileKind = access.readsTables && JSONArrayStream.begins(head) ? .jsonArray : .text
    guard layer.encoding == nil else { return text }
    let kind = FileKind(head)
    guard kind == .text else { return kind }
    // A damaged or empty download must not pass for text.
    if layer.name.hasSuffix(".parquet"), head.count < 5 || head.prefix(512).contains(0) {
      return .parquet
    }
    if named != .plain, head.count < 4 || head.contains(where: { $0 < 8 }) {
      return .compressed(named)
    }
    guard let encoding = access.encoding, !TranscodedStream.isUTF8(encoding),
      !head.starts(with: Self.byteOrderMark)
    else { return text }
    return .wideText(encoding)
  }

  private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

  /// Returns the layer as a member if it is text. Otherwise descends into it.
  private func unwrap(_ current: Layer, _ kind: FileKind) throws -> InputMember? {
    let name = StandardInput.name(of: current.name)
    switch kind {
    case .text:
      layer = nil
      let head = current.stream.head
      if OutputLayout.isManifest(current.name, head) { return nil }
      // ASCII in UTF-16 is valid UTF-8, in which no job would find a word.
      let start = head.prefix(16)
      if isText, access.encoding == nil, current.encoding == nil, start.count >= 8,
        start.count(where: { $0 == 0 }) == start.count / 2, !start.contains([0, 0])
      {
        throw MapReduceError(
          .input,
          "input '\(name)' has a zero in every other byte; name its encoding, as in --encoding utf-16le"
        )
      }
      return InputMember(
        name: current.name, stream: current.stream, isStored: current.depth == 0,
        encoding: current.encoding, start: head.starts(with: Self.byteOrderMark) ? 3 : 0)
    case .parquet:
      guard access.readsTables else {
        throw MapReduceError(
          .input,
          "input '\(name)' is a Parquet file, which only jobs on columns read; convert it with: "
            + "duckdb -c \"copy (from 'FILE') to 'out.csv'\"")
      }
      let source =
        try current.depth == 0 ? RangeSource(segment, access) : RangeSource(spooled(current))
      layer = nil
      return InputMember(
        name: current.name, stream: current.stream, isStored: current.depth == 0, encoding: nil,
        start: 0, parquet: source)
    case .unreadable(let format, let recipe):
      throw MapReduceError(
        .input, "input '\(name)' is \(format), which jobs cannot read; \(recipe)")
    case .compressed(let coding):
      layer = try inner(coding.decode(current.stream, path: name), of: current)
    case .wideText(let encoding):
      layer = try inner(TranscodedStream(current.stream, from: encoding, name: name), of: current)
      layer?.encoding = encoding
    case .jsonArray:
      layer = try inner(JSONArrayStream(current.stream, name: name), of: current)
      layer?.encoding = current.encoding ?? "UTF-8"
    case .archive(let format):
      var (source, size): (any InputStream, Int) = (current.stream, segment.fileByteCount)
      // A zip file's directory is at its end.
      if suspends || (format == .zip && current.depth > 0) {
        let copy = try spooled(current)
        (source, size) = (copy, copy.byteCount)
      }
      archives.append((try ArchiveReader(format, source, byteCount: size, name: name), current))
      layer = nil
    }
    return nil
  }

  private func spooled(_ layer: Layer) throws -> SpooledStream {
    let copy = try spool ?? SpooledStream(in: access.spillFolder)
    spool = copy
    try copy.copy(layer.stream)
    (spool, suspends) = (nil, false)
    return copy
  }

  private func inner(_ stream: any InputStream, of outer: Layer) throws -> Layer {
    guard outer.depth < Self.depthLimit else {
      throw MapReduceError(
        .input,
        "input '\(segment.path)' is nested in more than \(Self.depthLimit) layers of archives and "
          + "compression; unpack it first")
    }
    return Layer(
      name: outer.name, stream: PeekedStream(stream, expansion: expansion), depth: outer.depth + 1)
  }

  private func nextEntry() throws -> Layer? {
    while let reader = archives.last?.reader {
      let last = archives.count - 1
      var outer: Layer { archives[last].layer }
      guard let entry = try reader.nextEntry() else {
        if outer.entries.isEmpty, let hidden = outer.hidden {
          throw MapReduceError(
            .input,
            "input '\(outer.name)' has only files that jobs skip, such as '\(hidden)'; unpack it first"
          )
        }
        archives.removeLast()
        continue
      }
      if [
        "[Content_Types].xml", "_rels/.rels", "docProps/", "xl/w", "mimetype", "Configurations2/",
      ]
      .contains(where: entry.hasPrefix), !entry.hasPrefix("mimetypes") {
        let format = "an Excel (xlsx) or other Office file"
        _ = try unwrap(outer, .unreadable(format, recipe: FileKind.spreadsheetRecipe))
      }
      let names = entry.split(separator: "/").filter { $0 != "." && $0 != ".." }
      if let table = LakeTable.owning(logFile: entry) {
        let archive = StandardInput.name(of: outer.name)
        throw table.refusal(of: archive, container: archive + "/")
      }
      if PathPattern.hides(names[...]) {
        archives[last].layer.hidden = entry
        continue
      }
      guard
        archives[last].layer.entries.insert(Array(names.joined(separator: "/").utf8)).inserted
          || entry == "?"
      else {
        throw MapReduceError(
          .input, "input '\(outer.name)' has several versions of '\(entry)'; unpack it first")
      }
      var layer = try inner(reader, of: outer)
      layer.name = ([StandardInput.name(of: outer.name)[...]] + names).joined(separator: "/")
      return layer
    }
    return nil
  }
}

/// Stops a decompression bomb. The ratio is twice the most that gzip can reach.
final class ExpansionLimit {
  private let path: String
  private var left: Int

  init(of segment: InputSegment) {
    path = StandardInput.name(of: segment.path)
    left = max(1 << 30, segment.fileByteCount * 2000)
  }

  func add(_ byteCount: Int) throws {
    left -= byteCount
    guard left < 0 else { return }
    throw MapReduceError(
      .input,
      "input '\(path)' expands to more than 1 GiB and 2,000 times its size; if that is expected, "
        + "unpack it first")
  }
}
