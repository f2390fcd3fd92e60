extension S3Client {
  /// Expands an object, a folder or a pattern, by the rules of `InputFiles`.
  func inputs(at path: S3Path) throws -> [InputFile] {
    var found: [Object] = []
    let exact = path.folder == path.key ? nil : try status(path)
    // Some servers describe a folder as an empty object.
    if exact?.byteCount ?? 0 == 0 {
      for pattern in try PathPattern.alternatives(path.key) {
        var matches = try objects(matching: path.with(key: pattern))
        if matches.isEmpty, pattern != path.key, let one = try status(path.with(key: pattern)) {
          matches = [one]
        }
        if matches.isEmpty, exact == nil, !PathPattern.hasWildcard(pattern) {
          throw nothing(at: path.with(key: pattern))
        }
        found += matches
      }
    }
    if found.isEmpty, let exact { found = [exact] }
    guard !found.isEmpty else { throw nothing(at: path) }
    var seen: Set<[UInt8]> = []
    return found.filter { seen.insert(Array($0.key.utf8)).inserted }
      .sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
      .map {
        InputFile(
          path: path.with(key: $0.key).description, byteCount: $0.byteCount,
          identity: FileIdentity(
            file: 0, byteCount: UInt64($0.byteCount), changedAt: version($0.tag)))
      }
  }

  private func nothing(at path: S3Path) -> MapReduceError {
    MapReduceError(
      .input, "cannot read input '\(path)': no object has this key or prefix, or it may not be read"
    )
  }

  private func objects(matching pattern: S3Path) throws -> [Object] {
    func folder(_ key: String) -> String { key.lastIndex(of: "/").map { String(key[...$0]) } ?? "" }
    let fixed = String(pattern.key.prefix { !PathPattern.hasWildcard(String($0)) })
    // The whole folder is listed, because a job's markers may be in it.
    let prefix = fixed == pattern.key ? pattern.folder : folder(fixed)
    let all = try list(pattern, prefix: prefix)
    let (keys, parts) = (Set(all.map(\.key)), pattern.key.split(separator: "/"))
    let matches = all.filter { PathPattern.selects(parts[...], $0.key.split(separator: "/")[...]) }
    for folder in Set(matches.map { folder($0.key) } + [pattern.folder])
    where keys.contains(folder + OutputLayout.marker)
      && !keys.contains(folder + OutputLayout.success)
    {
      throw OutputLayout.unfinished(pattern.with(key: folder).description)
    }
    if !matches.isEmpty { try checkLakeTables(matches, of: pattern, listing: all, prefix: prefix) }
    return matches
  }

  /// Throws if a match is data of a table whose log is in the listing, or in a folder above it.
  private func checkLakeTables(
    _ matches: [Object], of pattern: S3Path, listing: [Object], prefix: String
  ) throws {
    var keys = listing.map(\.key)
    for root in LakeTable.folders(above: prefix).dropLast() {
      for format in LakeTable.Format.allCases {
        keys += try firstKeys(pattern, prefix: root + format.rawValue + "/")
      }
    }
    var roots: Set<String> = []
    for table in keys.compactMap(LakeTable.owning) where roots.insert(table.root).inserted {
      guard matches.contains(where: { table.hasData(at: $0.key) }) else { continue }
      throw table.refusal(of: pattern.description, container: pattern.with(key: "").description)
    }
  }
}

/// An ETag as a number. Servers differ in whether they quote it.
private func version(_ tag: String) -> UInt64 { hash(of: tag.utf8.filter { $0 != .quote }) }

/// An object that is read in ranges. They grow while reads are sequential, so that a sample costs
/// few bytes and a scan few requests.
final class S3Stream: InputStream {
  private let object: S3Path
  private let segment: InputSegment
  private let client: S3Client
  private var bytes: [UInt8] = []
  private var base = 0
  private var acceptsGzip = true

  init(_ object: S3Path, _ segment: InputSegment, _ client: S3Client) {
    self.object = object
    self.segment = segment
    self.client = client
  }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    guard offset < segment.fileByteCount else { return 0 }
    if !(base..<base + bytes.count).contains(offset) { try fetch(count, at: offset) }
    return unsafe bytes.copy(from: offset - base, to: start, atMost: count)
  }

  private func fetch(_ count: Int, at offset: Int) throws {
    let horizon = segment.offset + segment.byteCount + SplitReader.tail
    let ahead = offset == base + bytes.count ? min(2 * bytes.count, horizon - offset) : 0
    let length = min(max(count, ahead), 8 << 20, segment.fileByteCount - offset)
    let response = try client.request(
      "GET", object, headers: ["range": "bytes=\(offset)-\(offset + length - 1)"],
      acceptsGzip: acceptsGzip)
    // Status 200 means that the server has ignored the range.
    let isWhole = response.status == 200 && response.body.count == segment.fileByteCount
    if isWhole || response.body.count == length,
      version(response.headers["etag"] ?? "") == segment.identity.changedAt
    {
      bytes = response.body
      base = isWhole ? 0 : offset
    } else if acceptsGzip, response.headers["content-encoding"] == "gzip" {
      // A proxy may have compressed the reply.
      acceptsGzip = false
      try fetch(count, at: offset)
    } else {
      throw MapReduceError(
        .input, "input '\(object)' was replaced while the job was running; run the job again")
    }
  }

  /// Does nothing: every range is checked for changes.
  func finish() {}
}
