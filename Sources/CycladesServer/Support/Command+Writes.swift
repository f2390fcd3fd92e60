import CycladesStore

extension Command {
  /// Whether its request does not tell how much memory it adds.
  var amplifies: Bool { copiesValues || flags.contains(.script) && !isReadOnly }

  /// Whether CLIENT PAUSE WRITE holds a request back: it may change data, or Redis would replicate
  /// it.
  func mayWrite(_ arguments: borrowing Arguments) -> Bool {
    switch name {
    case "cyclades":
      arguments.equals(1, "ONCE")
        || arguments.equals(1, "ALL") && arguments.count > 2
          && Command.named(arguments[2])?.mayWrite == true
    case "function": Self.functionWrites.contains(arguments.string(1).lowercased())
    default: mayWrite
    }
  }

  private var mayWrite: Bool {
    flags.contains(.write) || flags.contains(.script) && !isReadOnly
      || ["pfcount", "publish", "spublish"].contains(name)
  }
}
