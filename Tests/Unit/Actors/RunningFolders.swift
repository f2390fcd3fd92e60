import Foundation

/// What a crash would leave. A copy begins again if the node renames or removes a file meanwhile.
func copyRunningNode(_ folder: String, to copy: String) throws {
  while true {
    do { return try FileManager.default.copyItem(atPath: folder, toPath: copy) } catch CocoaError
      .fileNoSuchFile where FileManager.default.fileExists(atPath: folder)
    {
      try FileManager.default.removeItem(atPath: copy)
    }
  }
}
