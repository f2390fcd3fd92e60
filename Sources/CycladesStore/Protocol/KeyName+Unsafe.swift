internal import CCycladesRESP
internal import CycladesStateMachine

/// Maps the keys of numbered databases to the names under which a shard stores them.
///
/// Database 0 stores keys under their own names; the other databases add a prefix
/// (`cyc_database_mark`). So migration, expiry and WATCH need not know about databases. The prefix
/// is added where a request comes in, and stripped where a shard builds a reply.
package enum KeyName {
  /// The number of databases.
  package static let databaseCount = Int(CYC_DATABASE_COUNT)

  /// The prefix of each database.
  private static let marks = (0..<databaseCount).map { database in
    if database == 0 { return [UInt8]() }
    var mark = [UInt8](repeating: 0, count: Int(CYC_DATABASE_MARK_SIZE))
    unsafe cyc_database_mark(UInt32(database), &mark)
    return mark
  }

  /// The stored name of a key in a database.
  package static func kept(_ name: [UInt8], in database: Int) -> [UInt8] { marks[database] + name }

  /// The database of a stored name.
  package static func database(of kept: RawSpan) -> Int {
    unsafe kept.withUnsafeBytes { raw in
      Int(
        unsafe cyc_database_of(
          raw.baseAddress?.assumingMemoryBound(to: UInt8.self), UInt32(clamping: raw.count)))
    }
  }

  /// The database of a stored name.
  package static func database(of kept: [UInt8]) -> Int { database(of: kept.rawSpan) }

  /// The name that clients see: the stored name without its prefix.
  @_lifetime(copy kept)
  package static func own(_ kept: RawSpan) -> RawSpan {
    kept.extracting(marks[database(of: kept)].count..<kept.byteCount)
  }

  /// The name that clients see: the stored name without its prefix.
  package static func own(_ kept: [UInt8]) -> [UInt8] {
    Array(kept.dropFirst(marks[database(of: kept)].count))
  }
}

extension Reply {
  /// Appends a key's name without its database prefix.
  mutating func appendKey(_ kept: RawSpan) { appendBulk(KeyName.own(kept)) }
}
