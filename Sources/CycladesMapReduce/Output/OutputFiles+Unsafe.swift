import CycladesReplication
import Glibc

extension Files {
  /// Adds a small file to a job's output.
  static func writeOutput(_ bytes: [UInt8], as name: String, in folder: String) throws {
    if let path = S3Path(folder) {
      try S3Client(for: .output).request("PUT", path.appending(name), body: bytes)
    } else {
      let writer = try PartWriter(path: "\(folder)/\(name)")
      try unsafe bytes.withUnsafeBytes { try unsafe writer.append($0) }
      _ = try writer.finish()
    }
  }

  /// Removes the output folder of a job.
  static func removeOutput(_ folder: String) {
    if let path = S3Path(folder) {
      try? S3Output(claiming: path, job: "removal", overwrites: true).discard()
      return
    }
    guard let output = try? OutputFolder(claiming: folder, job: "removal", overwrites: true) else {
      return
    }
    output.discard()
    unsafe rmdir(folder)
  }
}
