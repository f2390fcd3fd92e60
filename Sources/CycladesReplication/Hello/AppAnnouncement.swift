/// What a node's hellos say of its app.
///
/// ```
///   u32 version  u8 flags (1: needs a version entry, 2: is encoding, 4: holds the version)
/// ```
struct AppAnnouncement: Equatable {
  var version: Int
  /// Whether a replica is left out of audits although its release is not ahead of its group, as
  /// after a rollback. A `VersionEntry` brings it back.
  var needsVersionEntry = false
  /// Whether the node is encoding a large state, for a snapshot or a digest.
  var isEncoding = false
  /// Whether the release has yet to show that it reads the data, so that the version must not rise.
  var holdsVersion = false

  static let byteCount = 5

  var encoded: [UInt8] {
    var output = Reply()
    output.append(littleEndian: UInt32(version))
    output.append(UInt8(needsVersionEntry ? 1 : 0) | (isEncoding ? 2 : 0) | (holdsVersion ? 4 : 0))
    return output.bytes
  }
}

extension AppAnnouncement {
  init?(decoding bytes: [UInt8]) {
    var input = ByteReader(bytes.rawSpan)
    guard let version = input.read(UInt32.self), let flags = input.read(UInt8.self) else {
      return nil
    }
    self.init(
      version: Int(version), needsVersionEntry: flags & 1 != 0, isEncoding: flags & 2 != 0,
      holdsVersion: flags & 4 != 0)
  }
}
