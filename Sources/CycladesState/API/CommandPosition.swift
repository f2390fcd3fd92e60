/// The place of a command in a group's log, which is the same on every replica.
///
/// When `apply` traps, the crash output names the position. List it in the configuration's
/// `skippedCommands` on every replica to start again without that command.
public struct CommandPosition: Sendable, Hashable, LosslessStringConvertible {
  /// The group whose log holds the command.
  public var group: UInt32
  /// The slot of the log entry.
  public var slot: UInt64
  /// The index among the commands that the entry applies, from 0.
  public var index: UInt32

  /// Makes a position.
  public init(group: UInt32, slot: UInt64, index: UInt32) {
    self.group = group
    self.slot = slot
    self.index = index
  }

  /// Parses `group:slot:index`, for example from an environment variable.
  public init?(_ description: String) {
    let parts = description.split(separator: ":", omittingEmptySubsequences: false)
    guard parts.count == 3, let group = UInt32(parts[0]), let slot = UInt64(parts[1]),
      let index = UInt32(parts[2])
    else { return nil }
    self.init(group: group, slot: slot, index: index)
  }

  /// `group:slot:index`.
  public var description: String { "\(group):\(slot):\(index)" }
}
