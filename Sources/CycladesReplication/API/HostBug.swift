/// Bugs that the simulator plants in a host, to show that its checks find them.
package enum HostBug: String, CaseIterable, Sendable {
  /// Each membership that a replica replays replaces the recorded folders of its members, and a new
  /// replica ignores a founder with another folder.
  case staleIncarnation
}
