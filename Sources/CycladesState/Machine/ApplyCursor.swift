/// The command that a thread is applying, for a crash report to name.
package final class ApplyCursor {
  /// `nil` between commands.
  @safe @exclusivity(unchecked) package var position: CommandPosition?

  package init() {}
}
