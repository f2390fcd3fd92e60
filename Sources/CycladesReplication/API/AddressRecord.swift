/// Where a node listens for peers, as replicas tell each other and store it.
struct AddressRecord: Equatable {
  /// The higher version wins: the time in milliseconds since 1970 at which the node was added or
  /// changed its own address. 0 for an address from another node's configuration.
  var version: UInt64
  /// `HOST:PORT`, where the host may be a name, or `unix:PATH`.
  var text: String

  /// Whether a string has the form of an address, and fits on a line of the superblock.
  static func isWellFormed(_ text: String) -> Bool {
    guard text.utf8.count <= 300, text.utf8.allSatisfy({ (0x20..<0x7f).contains($0) }) else {
      return false
    }
    if text.hasPrefix("unix:") { return text.utf8.count > 5 }
    guard let colon = text.lastIndex(of: ":"), colon > text.startIndex, !text.contains(" ") else {
      return false
    }
    return UInt16(text[colon...].dropFirst()) != nil
  }
}

extension ReplicationError {
  /// Throws `badConfiguration` unless `address` has the form `HOST:PORT`.
  package static func check(address: String, field: String) throws(ReplicationError) {
    if AddressRecord.isWellFormed(address) { return }
    throw ReplicationError(
      .badConfiguration,
      "`\(field)` is \"\(address.prefix(300))\": write it as HOST:PORT (not done)")
  }
}
