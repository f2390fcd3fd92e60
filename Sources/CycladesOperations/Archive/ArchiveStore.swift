package import CycladesReplication
import Glibc

/// Where an archiver puts its files, by their paths in the archive. Every method blocks, and a listing is
/// whole or throws.
package protocol ArchiveStore: Sendable {
  var name: String { get }

  func create() throws
  /// What is directly in the archive, or in one of its chains.
  func names(in chain: String?) throws -> [String]
  func has(_ path: String) throws -> Bool
  func read(_ path: String) throws -> [UInt8]
  /// Atomically and durably.
  func write(_ bytes: [UInt8], to path: String) throws
  /// Makes a local folder for the shards of a chain's base.
  func makeFolder(for chain: String) throws -> BackupDirectory
  /// Moves files of that folder into the archive.
  func publish(_ files: [String], of chain: String) throws
  /// They may be absent.
  func remove(_ files: [String], of chain: String) throws
  /// Removes what is left of a chain without its files.
  func removeFolder(of chain: String) throws
}

package struct ArchiveFolder: ArchiveStore {
  package let path: String
  /// What messages call the archive: its path, or the URL that it was downloaded from.
  package var name: String

  package init(path: String) throws(ReplicationError) {
    try AppBackup.check(
      path: path,
      forS3:
        "Write to S3 with `cyclades backup --app --follow`, and download from it with `cyclades restore`"
    )
    self.path = path
    name = path
  }

  package func names(in chain: String?) throws -> [String] {
    try Files.names(in: chain.map { "\(path)/\($0)" } ?? path)
  }

  package func has(_ file: String) throws -> Bool {
    try Files.ifPresent(Files.open("\(path)/\(file)", O_RDONLY)).map(Files.close) != nil
  }

  package func read(_ file: String) throws -> [UInt8] { try Files.contents(of: "\(path)/\(file)") }

  package func write(_ bytes: [UInt8], to file: String) throws {
    let folder = file.lastIndex(of: "/").map { "\(path)/\(file[..<$0])" } ?? path
    do { try Files.replace("\(path)/\(file)", in: folder, with: bytes) } catch {
      guard Files.isOutOfSpace(error) else { throw error }
      throw ReplicationError(.ioFailed, "cannot write to \(name): the disk is full")
    }
  }

  package func makeFolder(for chain: String) throws -> BackupDirectory {
    try BackupDirectory.make("\(path)/\(chain)")
  }

  package func publish(_ files: [String], of chain: String) throws {
    try Files.syncFolder("\(path)/\(chain)")
  }

  package func remove(_ files: [String], of chain: String) throws {
    for file in files { try Files.removeTree("\(path)/\(chain)/\(file)") }
  }

  package func removeFolder(of chain: String) throws { try Files.removeTree("\(path)/\(chain)") }

  package func create() throws { try Files.makeFolder(path) }
}
