import CycladesPaxos

/// A log entry that sets a group's app version and restarts its digests.
///
/// It is an entry without requests whose `extra` field has a marker and the version. Release 0.2.0
/// takes it for an empty entry.
enum VersionEntry {
  /// "APPV".
  private static let marker: UInt64 = 0x5650_5041

  static func extra(_ version: Int) -> UInt64 { marker << 32 | UInt64(version) }

  /// The version that an entry sets, if any.
  static func version(in payload: EntryPayload, slot: Slot) -> Int? {
    // A new leader's no-ops have no time. Only the one that founds the group counts.
    guard payload.isNoop, payload.extra >> 32 == marker, payload.time != 0 || slot == 1 else {
      return nil
    }
    return Int(UInt32(truncatingIfNeeded: payload.extra))
  }
}

/// What a node says of its app, at the end of the announcement in its hellos. Release 0.2.0 says
/// nothing, and ignores it.
///
/// ```
///   u32 version  u8 flags (1: needs a version entry, 2: is encoding, 4: holds the version)  u32 marker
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

  /// "APPA".
  private static let marker: UInt32 = 0x4150_5041
  static let byteCount = 9

  var encoded: [UInt8] {
    var output = Reply()
    output.append(littleEndian: UInt32(version))
    output.append(UInt8(needsVersionEntry ? 1 : 0) | (isEncoding ? 2 : 0) | (holdsVersion ? 4 : 0))
    output.append(littleEndian: Self.marker)
    return output.bytes
  }
}

extension AppAnnouncement {
  init?(endOf announcement: [UInt8]) {
    let bytes = Array(announcement.suffix(Self.byteCount))
    var input = ByteReader(bytes.rawSpan)
    guard let version = input.read(UInt32.self), let flags = input.read(UInt8.self),
      input.read(UInt32.self) == Self.marker
    else { return nil }
    self.init(
      version: Int(version), needsVersionEntry: flags & 1 != 0, isEncoding: flags & 2 != 0,
      holdsVersion: flags & 4 != 0)
  }
}
