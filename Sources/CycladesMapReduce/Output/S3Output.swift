/// A job's output under a prefix on S3.
///
/// S3 cannot rename. Workers upload each attempt to the part's final key but do not complete the
/// upload, so nothing is visible. When all parts exist, the driver completes the committed attempts
/// and writes the manifest. Model: the "magic" committer of Hadoop's S3A.
///
/// S3 has no lock that ends with its holder. The last job to claim a prefix owns it, and an earlier
/// one fails when it finds another owner in the marker.
final class S3Output: JobOutput {
  private let folder: S3Path
  private let layout: OutputLayout
  private let client: S3Client
  private let claim: [UInt8]
  private let partitions: Int

  var path: String { folder.description }
  private var marker: S3Path { folder.appending(OutputLayout.marker) }

  init(
    claiming folder: S3Path, job: String, overwrites: Bool, layout: OutputLayout = OutputLayout(),
    partitions: Int = 0, jobLogID: UInt64? = nil
  ) throws {
    self.folder = folder
    self.layout = layout
    self.partitions = partitions
    client = try S3Client(for: .output)
    let work = OutputLayout.claim(job: job, jobLogID: jobLogID)
    claim = work + "owner\t\(UInt64.random(in: 0...UInt64.max))\n".utf8
    let names = try Self.names(in: folder, overwrites: overwrites, client)
    let resumes = try jobLogID != nil && client.contents(marker).starts(with: work)
    try client.request("PUT", marker, body: claim)
    try remove(names)
    if !resumes, names.contains(OutputLayout.marker) { abortUploads() }
  }

  /// Throws if a job with these inputs may not write to the prefix. Changes nothing.
  static func check(
    _ folder: S3Path, overwrites: Bool, _ inputs: [String], _ files: [InputFile], part: String
  ) throws {
    let part = folder.appending(part).key.split(separator: "/")
    let patterns = try inputs.compactMap(S3Path.init).filter { $0.bucket == folder.bucket }
      .flatMap { try PathPattern.alternatives($0.key) }
    guard !files.contains(where: { $0.path.hasPrefix(folder.appending("").description) }),
      !patterns.contains(where: { PathPattern.selects($0.split(separator: "/")[...], part[...]) })
    else {
      throw MapReduceError(.output, "output '\(folder)' overlaps the input; choose another prefix")
    }
    _ = try names(in: folder, overwrites: overwrites, S3Client(for: .output))
  }

  /// Lists the prefix, or throws if it cannot be claimed.
  private static func names(in folder: S3Path, overwrites: Bool, _ client: S3Client) throws
    -> [String]
  {
    let names = try client.list(folder, prefix: folder.folder).map {
      $0.key.utf8.dropFirst(folder.folder.utf8.count).text
    }
    try OutputLayout.checkClaim(folder.description, names, overwrites: overwrites) {
      try names.contains($0)
        && client.contents(folder.appending($0)).starts(with: OutputLayout.signature.utf8)
    }
    return names
  }

  /// In byte order the manifest and the success marker come before the parts, so half-removed
  /// output never looks complete.
  private func remove(_ names: [String]) throws {
    for name in names where name != OutputLayout.marker {
      try client.request("DELETE", folder.appending(name), accepting: [404])
    }
  }

  private var uploads: [(key: String, id: String)] {
    guard var found = try? client.uploads(folder, prefix: folder.folder + "part-") else {
      return []
    }
    // MinIO lists uploads only by their exact key.
    for partition in 0..<(found.isEmpty ? partitions : 0) {
      guard
        let some = try? client.uploads(folder, prefix: folder.folder + layout.name(of: partition))
      else { break }
      found += some
    }
    return found.filter {
      OutputLayout.isOurs($0.key.utf8.dropFirst(folder.folder.utf8.count).text)
    }
  }

  /// Best effort: an upload that stays costs storage, but is never visible.
  private func abortUploads(except kept: Set<String> = []) {
    for (key, id) in uploads where !kept.contains(id) {
      _ = try? client.request("DELETE", folder.with(key: key), query: ["uploadId": id])
    }
  }

  func temporaryPath(partition: Int, attempt: Int) -> String {
    folder.appending(layout.name(of: partition)).description
  }

  /// Does nothing: the committed attempt is known by its upload.
  func publish(partition: Int, attempt: Int) {}

  func clear(keeping parts: [Int: CommittedPart], areSynced: Bool) -> Set<Int> {
    abortUploads(except: Set(parts.values.compactMap(\.info.upload.first)))
    return Set(files(of: parts, areSynced: areSynced).keys)
  }

  func files(of parts: [Int: CommittedPart], areSynced: Bool) -> [Int: String] {
    let keys = Dictionary(uploads.map { ($0.id, $0.key) }) { $1 }
    return parts.compactMapValues { keys[$0.info.upload.first ?? ""] }
  }

  func complete(job: String, arguments: [String], parts: [PartInfo], badRecords: [BadRecord]) throws
  {
    try checkOwner()
    for partition in layout.kept(parts) {
      let (part, object) = (parts[partition], folder.appending(layout.name(of: partition)))
      try client.complete(part.upload, of: object, byteCount: part.byteCount)
    }
    try checkOwner()
    for (name, text) in layout.closingFiles(job, arguments, parts, badRecords) {
      try client.request("PUT", folder.appending(name), body: Array(text.utf8))
    }
    abortUploads()
    _ = try? client.request("DELETE", marker)
  }

  private func checkOwner() throws {
    guard try client.contents(marker) == claim else {
      throw MapReduceError(.output, "another job has taken over '\(path)'; choose another prefix")
    }
  }

  func discard() {
    do {
      try checkOwner()
      abortUploads()
      try remove(Self.names(in: folder, overwrites: true, client))
      try client.delete([marker])
    } catch {
      // The marker stays, and keeps jobs from reading what is left.
    }
  }
}
