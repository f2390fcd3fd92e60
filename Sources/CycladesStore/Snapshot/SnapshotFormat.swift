internal import CycladesStateMachine

/// The snapshot format of a shard: a stream of records, cut into parts at record boundaries.
///
/// ```
///  head   | 0 | u8 version | u64 log time | u64 keys | u64 digest | u64 session |
///  key    | 1 | u8 kind | u64 deadline | u32 key bytes | u64 total | u32 piece bytes |
///         |   | key | piece |
///  more   | 2 | u32 piece bytes | piece |                    of the value begun before
///  end    | 3 |
///  client | 4 | u64 session | u64 floor | u64 last slot | u32 count | count x
///         |   | u64 sequence | u8 kept | u32 reply bytes | reply |
///  slots  | 5 | u8 owner | u8 remains | u32 end | u32 leaving | u64 attempt | u64 stream |
///         |   | u64 taken | u64 time |
///  watched| 6 | u64 changes | u64 swept at | u32 count | count x
///         |   | u64 change | u64 until | u32 key bytes | key |
///  seed   | 7 | u64 seed |
///  rounds | 8 | u32 of arrival | u32 of departure |
///  rules  | 9 | u32 cluster version |
///  waiters|10 | see `WaitQueues.encode` |
///  ttls   |11 | u32 piece bytes | piece |                    of the hash begun before
///  scripts|12 | see `ScriptState.encode` |
///  stored |13 | see `StoredScripts.encode` |
///  place  |14 | `SlotAssignment` |
///  locks  |15 | u32 piece bytes | piece |                    of the `TransactionState`
///  evicted|16 | u64 highest evicted session |
///  staged |17 | u32 piece bytes | piece |                    see `Workspaces`
/// ```
///
/// Little-endian. The head comes first, and once; nothing follows the end. The key count and the
/// digest are verified at the end, which detects a lost part.
///
/// - Keys come in the order of their hashes, except those that change while the snapshot is read.
///   Without such changes, all replicas write the same bytes. Readers take keys in any order.
/// - `total` counts the bytes of a string or the items of a collection, whose pieces hold whole items.
///   A value longer than a piece continues in the next records, which may be in the next part.
/// - From cluster version 3, the expiry times of a hash's fields follow the fields in `ttls` records.
///   They count as items of the hash.
/// - The head's session is the newest ID. The live sessions follow, sorted by ID.
/// - `seed` precedes all keys. It is missing if the log began before seeds were random.
/// - `slots` is present if the shard took part in a migration, followed by `rounds` unless both are
///   0; see `SlotOwnership`.
/// - `rules` is present above cluster version 1, except in copies for backups and jobs: no log
///   continues from those, and the first release can then read them.
/// - `waiters` is present once a client has blocked at cluster version 3, except in those copies.
/// - `scripts` is present once scripts have used TIME or subscriber counts at cluster version 3,
///   except in those copies.
/// - `stored` follows it if the shard stores scripts (cluster version 4), except in those copies.
/// - `place` and `locks` are of cluster version 5. Those copies have no `locks`, and `place` only with
///   patterns of `--keep-together`.
/// - `evicted` and `staged` are of cluster version 6, and not in those copies.
/// - Format 1 had no sessions and format 2 no watched keys. Only builds before the first release
///   wrote them.
enum SnapshotFormat {
  static let version: UInt8 = 3
  static let pieceBytesMax = 1 << 20
  static let noDeadline = UInt64.max

  enum Record: UInt8 {
    case head, key, more, end, client, slots, watched, seed, rounds, rules, waiters, fieldTTLs,
      scripts, storedScripts, assignment, transactions, evicted, workspace
  }
}

extension SlotOwnership {
  /// Appends the records that follow a snapshot's head; see ``SnapshotFormat``.
  func encode(into part: inout Reply) {
    part.append(SnapshotFormat.Record.slots.rawValue)
    part.append(isOwner ? 1 : 0)
    part.append(hasLeftoverKeys ? 1 : 0)
    part.append(littleEndian: UInt32(end))
    part.append(littleEndian: UInt32(migratingFrom ?? 0))
    for number in [attempt, stream, taken, time] { part.append(littleEndian: number) }
    guard arrivalRound > 0 || departureRound > 0 else { return }
    part.append(SnapshotFormat.Record.rounds.rawValue)
    for round in [arrivalRound, departureRound] { part.append(littleEndian: round) }
  }

  /// Decodes the first record that `encode` wrote, after its tag.
  init(_ reader: inout ByteReader) throws(RecordError) {
    let flags: (UInt8, UInt8) = (try reader.integer(), try reader.integer())
    let end: UInt32 = try reader.integer()
    let leaving: UInt32 = try reader.integer()
    guard flags.0 <= 1, flags.1 <= 1, end > 0, end <= UInt32(KeySlot.count), leaving < end else {
      throw reader.damage(.invalidOwnership)
    }
    (isOwner, hasLeftoverKeys, self.end) = (flags.0 == 1, flags.1 == 1, Int(end))
    migratingFrom = leaving == 0 ? nil : Int(leaving)
    attempt = try reader.integer()
    stream = try reader.integer()
    taken = try reader.integer()
    time = try reader.integer()
  }
}
