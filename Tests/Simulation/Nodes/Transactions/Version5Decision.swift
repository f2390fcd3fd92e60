/// Writes a decision as a coordinator of cluster version 5 did. A shard at that version takes all other
/// steps in today's form too.
enum Version5Decision {
  /// The code of all steps, and the kind of a `Decide` today and then.
  private static let header: [UInt8] = [0x38, 0x01, 33]
  private static let oldKind: UInt8 = 1
  /// The fields that it has gained since, for a transaction without scripts and shared locks.
  private static let laterFields: [UInt8] = [0, 0, 0]

  /// `nil` for any other step.
  static func step(for current: [UInt8]) -> [UInt8]? {
    guard current.starts(with: header), current.suffix(laterFields.count) == laterFields[...] else {
      return nil
    }
    var old = Array(current.dropLast(laterFields.count))
    old[header.count - 1] = oldKind
    return old
  }
}
