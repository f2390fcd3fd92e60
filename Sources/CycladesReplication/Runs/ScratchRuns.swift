import Glibc

/// Keeps runs in temporary files outside a data folder, so that a replay needs little memory. Every
/// method blocks.
///
/// Their bytes are where a run's file has them, with holes in place of the headers of frames.
package final class ScratchRuns {
  private final class File {
    let path: String
    private let descriptor: Int32
    private(set) var byteCount = 0

    init(_ path: String) throws {
      self.path = path
      descriptor = try Files.open(path, O_WRONLY | O_CREAT | O_TRUNC)
    }

    deinit { Files.close(descriptor) }

    func append(_ bytes: [UInt8]) throws {
      var rest = bytes[...]
      while !rest.isEmpty {
        let part = rest.prefix(RunFormat.partBytes - byteCount % RunFormat.partBytes)
        let offset = RunFormat.fileRange(of: byteCount..<byteCount + part.count).lowerBound
        try Files.write(Array(part), to: descriptor, path, at: offset)
        byteCount += part.count
        rest = rest.dropFirst(part.count)
      }
    }
  }

  private let folder: String
  private var fileCount = 0
  private var imported: File?
  private var trailer: [UInt8] = []

  private static let fanIn = 32

  /// - Parameter folder: Is made, and removed with this object.
  package init(in folder: String) throws {
    self.folder = folder
    try Files.makeFolder(folder)
  }

  deinit { try? Files.removeTree(folder) }

  private func makeFile() throws -> File {
    fileCount += 1
    return try File("\(folder)/\(fileCount)")
  }

  /// Takes the next bytes of `RunSet.export`.
  package func append(exported bytes: [UInt8]) throws {
    imported = try imported ?? makeFile()
    try imported?.append(bytes)
    trailer = Array(
      (trailer + bytes.suffix(RunInfo.encodedByteCount)).suffix(RunInfo.encodedByteCount))
  }

  /// `nil` if those bytes are malformed.
  package func finishImport() -> RunSet? {
    guard let file = imported.take() else { return RunSet() }
    let bytes = trailer
    var input = ByteReader(bytes.rawSpan)
    guard let info = RunInfo(from: &input), info.byteCount == file.byteCount - bytes.count,
      let index = Run.readIndex(of: info, at: file.path)
    else { return nil }
    let run = Run(info)
    run.attach(to: file.path, index: index)
    return RunSet([run])
  }

  /// Moves the sealed runs out of memory, and merges them when they are many.
  package func spill(_ machine: any RunMachine) throws {
    for run in machine.runs.all {
      guard let image = run.image else { continue }
      let file = try makeFile()
      try file.append(image)
      run.attach(to: file.path)
    }
    while case let newest = machine.runs.all.suffix(Self.fanIn), newest.count == Self.fanIn,
      newest.first?.sealCount == newest.last?.sealCount
    {
      let (merge, file) = (RunMerge(Array(newest), fold: machine.fold), try makeFile())
      try merge.forEachPart(byteCountTarget: RunFormat.partBytes, file.append)
      merge.run!.attach(to: file.path)
      machine.runs.adopt(merge.run!)
      for run in newest { try Files.remove(run.path!) }
    }
  }
}
