internal import CCycladesTable

extension Table {
  /// Visits keys in the order of their hashes until `visit` returns false, and then those that a
  /// ``ScanCursor`` cannot tell from the last.
  ///
  /// Unlike ``scan(from:count:_:)`` it ends at the same key on all replicas, whose buckets differ.
  ///
  /// - Returns: the position to continue from, 0 at the end.
  func scanExactly(from start: UInt64, _ visit: (_ key: RawSpan, _ kind: UInt8) -> Bool) -> UInt64 {
    typealias Visitor = (RawSpan, UInt8, UInt64) -> Void
    var (last, isDone) = (UInt64(0), false)
    var next: UInt64?
    withoutActuallyEscaping(visit) { visit in
      var visitor: Visitor = { key, kind, hash in
        let position = ScanCursor(slots: 0..<KeySlot.count, position: hash).position
        if isDone, position != last { return next = next ?? position }
        last = position
        if !visit(key, kind) { isDone = true }
      }
      var cursor = start
      repeat {
        cursor = unsafe withUnsafeMutablePointer(to: &visitor) { context in
          unsafe cyc_table_scan(
            raw, cursor, 1,
            { context, item in
              let item = unsafe item!.pointee
              unsafe context!.assumingMemoryBound(to: Visitor.self).pointee(
                RawSpan(_unsafeStart: item.key, byteCount: Int(item.key_length)), item.kind,
                item.position)
            }, context)
        }
      } while next == nil && cursor != 0
    }
    return next ?? 0
  }
}
