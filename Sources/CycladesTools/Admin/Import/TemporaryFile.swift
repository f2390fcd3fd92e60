import CycladesMapReduce
import CycladesReplication
import FoundationEssentials

/// A file in `TMPDIR` without a name, which is gone when the process ends.
struct TemporaryFile {
  let handle: OpenFile

  init() throws {
    let folder = FileManager.default.temporaryDirectory.path
    let path = "\(folder)/cyclades-import-\(UUID())"
    guard let handle = try? OpenFile(creating: path) else {
      throw CommandFailure("cannot create a file in \(folder). Set TMPDIR to another folder")
    }
    try FileManager.default.removeItem(atPath: path)
    self.handle = handle
  }

  func append(_ bytes: some Sequence<UInt8>) throws {
    do {
      try handle.seekToEnd()
      try handle.write(Array(bytes))
    } catch {
      throw CommandFailure("\(error). Set TMPDIR to another folder")
    }
  }
}
