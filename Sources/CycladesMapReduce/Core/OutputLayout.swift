/// The names and bookkeeping files of a job's output, in a folder or on S3.
struct OutputLayout {
  /// The file extension of parts.
  var suffix = ""
  /// Whether the output is laid out for other tools: it has no empty parts, from which they would infer the wrong column types.
  var isDataset = false

  static let signature = "cyclades-mapreduce 1"
  static let marker = "_JOB"
  static let success = "_SUCCESS"
  static let bad = "_BAD"
  static let manifest = "_MANIFEST"
  private static let manifests = [manifest, legacyManifest]

  static func partName(_ partition: Int) -> String {
    let digits = String(partition)
    return "part-" + String(repeating: "0", count: max(0, 5 - digits.count)) + digits
  }

  static func temporaryName(_ partition: Int, attempt: Int) -> String {
    ".\(partName(partition)).\(attempt).tmp"
  }

  func name(of partition: Int) -> String { Self.partName(partition) + suffix }

  /// The partitions whose parts stay. There is at least one.
  func kept(_ parts: [PartInfo]) -> [Int] {
    let kept = parts.indices.filter { !isDataset || parts[$0].recordCount > 0 }
    return kept.isEmpty ? Array(parts.indices.prefix(1)) : kept
  }

  /// The content of the marker.
  static func claim(job: String, jobLogID: UInt64?) -> [UInt8] {
    let ledger = jobLogID.map { "ledger\t\(String($0, radix: 16))\n" } ?? ""
    return Array("\(signature)\njob\t\(job)\n\(ledger)".utf8)
  }

  /// The files that complete an output, in the order in which to write them.
  func closingFiles(
    _ job: String, _ arguments: [String], _ parts: [PartInfo], _ badRecords: [BadRecord]
  ) -> [(name: String, text: String)] {
    var text = "\(Self.signature)\njob\t\(job)\n"
    for argument in arguments { text += "argument\t\(argument)\n" }
    for partition in kept(parts) {
      let part = parts[partition]
      let digits = String(part.digest, radix: 16)
      let digest = String(repeating: "0", count: 16 - digits.count) + digits
      text += "\(name(of: partition))\t\(part.byteCount)\t\(part.recordCount)\txxh3:\(digest)\n"
    }
    let lines = badRecords.map {
      "\(StandardInput.name(of: $0.path))\t\($0.offset)\t\($0.byteCount)\t\($0.reason)\n"
    }
    let files = [(Self.manifest, text), (Self.success, "")]
    return lines.isEmpty ? files : [(Self.bad, lines.joined())] + files
  }

  static func isManifest(_ path: String, _ head: [UInt8]) -> Bool {
    path.hasSuffix("MANIFEST") && head.starts(with: signature.utf8)
  }

  static func isPart(_ path: String) -> Bool {
    path.split(separator: "/").last.map { $0.hasPrefix("part-") && isOurs(String($0)) } ?? false
  }

  /// Whether a job writes files of this name.
  static func isOurs(_ name: String) -> Bool {
    if ([marker, success, bad] + manifests).contains(name) { return true }
    if name.hasPrefix(".") { return name.hasSuffix(".tmp") || name.hasPrefix(".spill-") }
    guard name.hasPrefix("part-") else { return false }
    var rest = name.dropFirst(5).drop { ("0"..."9").contains($0) }
    for format in TableOutput.Format.allCases where rest.hasPrefix(".\(format.rawValue)") {
      rest = rest.dropFirst(format.rawValue.count + 1)
    }
    return ["", ".gz", ".zst", ".parquet"].contains(rest)
  }

  /// Throws unless a job may replace the files of these names.
  static func checkClaim(
    _ path: String, _ names: [String], overwrites: Bool, hasSignature: (String) throws -> Bool
  ) throws {
    if names.isEmpty { return }
    guard names.allSatisfy(isOurs), try ([marker] + manifests).contains(where: hasSignature) else {
      throw MapReduceError(
        .output,
        "output folder '\(path)' is not empty and has files that no job wrote; empty it or "
          + "choose another")
    }
    guard overwrites || !names.contains(success) else {
      throw MapReduceError(
        .output,
        "output folder '\(path)' holds the output of an earlier job; choose another or use "
          + "--overwrite")
    }
  }

  static func unfinished(_ folder: String) -> MapReduceError {
    MapReduceError(
      .input,
      "input folder '\(folder)' holds the output of a running or unfinished job; wait for that "
        + "job or run it again")
  }
}
