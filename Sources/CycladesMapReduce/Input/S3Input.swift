extension S3Client {
  /// Expands an object, a folder or a pattern, by the rules of `InputFiles`.
  func inputs(at path: S3Path, filter: FolderFilter? = nil) throws -> [InputFile] {
    var found: [Object] = []
    let exact = path.folder == path.key ? nil : try status(path)
    // Some servers describe a folder as an empty object.
    if exact?.byteCount ?? 0 == 0 {
      for pattern in try PathPattern.alternatives(path.key) {
        var matches = try objects(matching: path.with(key: pattern), filter)
        if matches.isEmpty, filter?.firstSkipped != nil { continue }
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
    guard !found.isEmpty || filter?.firstSkipped != nil else { throw nothing(at: path) }
    var seen: Set<[UInt8]> = []
    return found.filter { seen.insert(Array($0.key.utf8)).inserted }
      .sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
      .map {
        InputFile(
          path: path.with(key: $0.key).description, byteCount: $0.byteCount,
          identity: FileIdentity(
            file: 0, byteCount: UInt64($0.byteCount), changedAt: S3Stream.version($0.tag)))
      }
  }

  private func nothing(at path: S3Path) -> MapReduceError {
    MapReduceError(
      .input, "cannot read input '\(path)': no object has this key or prefix, or it may not be read"
    )
  }

  private func objects(matching pattern: S3Path, _ filter: FolderFilter?) throws -> [Object] {
    func folder(_ key: String) -> String { key.lastIndex(of: "/").map { String(key[...$0]) } ?? "" }
    let fixed = String(pattern.key.prefix { !PathPattern.hasWildcard(String($0)) })
    // The whole folder is listed, because a job's markers may be in it.
    let prefix = fixed == pattern.key ? pattern.folder : folder(fixed)
    let all = try list(pattern, prefix: prefix, filter)
    let (keys, parts) = (Set(all.map(\.key)), pattern.key.split(separator: "/"))
    let matches = all.filter { PathPattern.selects(parts[...], $0.key.split(separator: "/")[...]) }
    for folder in Set(matches.map { folder($0.key) } + [pattern.folder])
    where keys.contains(folder + OutputLayout.marker)
      && !keys.contains(folder + OutputLayout.success)
    {
      throw OutputLayout.unfinished(pattern.with(key: folder).description)
    }
    if !matches.isEmpty { try checkLakeTables(matches, of: pattern, listing: all, prefix: prefix) }
    return try committed(matches, of: pattern, listing: all)
  }

  /// Lists folder by folder while that leaves some out, and few remain.
  private func list(_ bucket: S3Path, prefix: String, _ filter: FolderFilter?) throws -> [Object] {
    guard let filter else { return try list(bucket, prefix: prefix) }
    if filter.mayRejectBelow(prefix) {
      let (objects, folders) = try children(bucket, prefix: prefix)
      let kept = folders.filter { !filter.skips(bucket.with(key: $0).description) }
      if kept.count <= 16 {
        return try objects + kept.flatMap { try list(bucket, prefix: $0, filter) }
      }
    }
    return try list(bucket, prefix: prefix).filter {
      !filter.skips(bucket.with(key: $0.key).description, isFolder: false)
    }
  }

  /// Leaves out what the logs of Spark's streams in the listing have not committed.
  private func committed(_ matches: [Object], of bucket: S3Path, listing: [Object]) throws
    -> [Object]
  {
    var batches: [String: [String]] = [:]
    for object in listing {
      let names = object.key.split(separator: "/")
      guard names.dropLast().last == SparkStreamLog.folder[...] else { continue }
      let root = String(object.key[..<names[names.count - 2].startIndex])
      batches[root, default: []].append(SparkStreamLog.name(of: object.key))
    }
    var matches = matches
    for (root, names) in batches {
      let log = root + SparkStreamLog.folder
      let committed = try SparkStreamLog.committed(
        in: bucket.with(key: log).description, batches: names
      ) { try request("GET", bucket.with(key: "\(log)/\($0)")).body }
      matches.removeAll {
        $0.key.hasPrefix(root) && !$0.key.hasPrefix(log + "/")
          && !committed.contains(SparkStreamLog.name(of: $0.key))
      }
    }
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
