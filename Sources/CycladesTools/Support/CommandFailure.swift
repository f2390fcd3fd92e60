/// A failure of a command, described by the one line that the user reads.
package struct CommandFailure: Error, CustomStringConvertible {
  package var description: String

  package init(_ description: String) { self.description = description }
}
