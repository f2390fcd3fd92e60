internal import CycladesStateMachine

/// MSETEX, whose keys are counted pairs with options after them.
extension Command {
  static let setManyWithOptions = Command(
    360,
    "msetex numkeys (key value)... [NX | XX] [EX seconds | PX milliseconds | "
      + "EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
    [.write, .denyOOM, .movableKeys],
    keys: KeySpec(first: 0, last: 0, step: 0, count: 1, countedStep: 2, uses: ["OW update"]),
    .string, since: "8.4.0", "Sets the values of keys, and optionally one expiry for all",
    needs: .redis74Commands, complexity: "O(N) where N is the number of keys"
  ) { $0.setManyWithOptions($1, &$2) }

  /// The options of an MSETEX that each shard can execute for its own keys, as it can an MSET; `nil`
  /// for other commands, and with NX or XX, which must see all keys at once.
  func optionsOfParts(_ arguments: borrowing Arguments) -> Range<Int>? {
    guard self === Self.setManyWithOptions, let count = arguments.integer(1), count > 0,
      count < arguments.count / 2
    else { return nil }
    let options = 2 + 2 * Int(count)..<arguments.count
    for index in options where arguments.equals(index, "NX") || arguments.equals(index, "XX") {
      return nil
    }
    return options
  }
}
