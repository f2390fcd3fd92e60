import Foundation

/// A file in `TMPDIR` without a name, which is gone when the process ends.
struct TemporaryFile {
  let handle: FileHandle

  private static var folder: String { FileManager.default.temporaryDirectory.path }

  init() throws {
    let path = "\(Self.folder)/cyclades-import-\(UUID())"
    guard
      FileManager.default.createFile(
        atPath: path, contents: nil, attributes: [.posixPermissions: 0o600]),
      let handle = FileHandle(forUpdatingAtPath: path)
    else {
      throw CommandFailure("cannot create a file in \(Self.folder). Set TMPDIR to another folder")
    }
    try FileManager.default.removeItem(atPath: path)
    self.handle = handle
  }

  func append(_ bytes: some DataProtocol) throws {
    do {
      try handle.seekToEnd()
      try handle.write(contentsOf: bytes)
    } catch {
      throw CommandFailure("\(writeFailure(error, Self.folder)). Set TMPDIR to another folder")
    }
  }
}

extension FileHandle {
  /// The next bytes, up to `count`; none at the end.
  func bytes(upTo count: Int) throws -> [UInt8] { [UInt8](try read(upToCount: count) ?? Data()) }
}
