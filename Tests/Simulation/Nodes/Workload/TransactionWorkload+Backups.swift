import CycladesClient

// A backup enters the history as a read of all keys.
extension TransactionWorkload {
  /// Records that a backup begins, and returns the function that takes the strings in it.
  ///
  /// A consistent backup is one transaction. Otherwise each key is read at a moment of its own.
  func beginBackup(isConsistent: Bool) -> ([String: [UInt8]]) -> Void {
    let numbers = (0..<(isConsistent ? 1 : keyCount)).map { _ in
      history.begin(connection: nextNumber())
    }
    return { [self] strings in
      if strings.keys.contains(where: { $0.hasPrefix("temporary") }) {
        fail("a backup has half a transaction")
      }
      trace?("T\(numbers[0]) is a backup")
      let reads = (0..<keyCount).map { key in
        AppendHistory.Operation.read(
          key: key, values: Self.values(.bytes(strings[Self.name(key)] ?? [])))
      }
      if isConsistent { return history.end(numbers[0], .done, reads) }
      for (number, read) in zip(numbers, reads) { history.end(number, .done, [read]) }
    }
  }
}
