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
