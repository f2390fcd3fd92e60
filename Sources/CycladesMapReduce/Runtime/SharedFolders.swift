import CycladesReplication

/// The folders that a worker sees under the same paths as a job's driver, and may use directly.
///
/// A path counts only if it has what the driver saw there. Otherwise the bytes go through the
/// driver.
struct SharedFolders {
  private let roots: [String]
  private let setup: JobSetup

  init(_ roots: [String], _ setup: JobSetup) {
    self.roots = roots.compactMap(Files.realPath).map { $0 == "/" ? $0 : $0 + "/" }
    self.setup = setup
  }

  private func resolve(_ path: String) -> String? {
    guard !roots.isEmpty, !StandardInput.isPath(path),
      let real = Files.realPath(path.hasPrefix("/") ? path : "\(setup.workingFolder)/\(path)"),
      roots.contains(where: { "\(real)/".utf8.starts(with: $0.utf8) })
    else { return nil }
    return real
  }

  /// Returns a descriptor of an input file.
  func open(_ segment: InputSegment) -> Int32? {
    resolve(segment.path).flatMap { try? Files.openInput($0, segment.identity) }
  }

  /// Returns the path of an attempt at a part, if the job's driver has claimed the folder.
  func temporaryPath(job: UInt64, partition: Int, attempt: Int) -> String? {
    guard let folder = resolve(setup.output),
      (try? Files.contents("\(folder)/\(OutputLayout.marker)"))
        == OutputLayout.claim(job: setup.name, jobLogID: job)
    else { return nil }
    return "\(folder)/\(OutputLayout.temporaryName(partition, attempt: attempt))"
  }
}
