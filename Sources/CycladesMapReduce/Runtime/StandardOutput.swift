import CycladesReplication
import CycladesTransport
import Glibc

extension MapReduce {
  /// Copies a finished output to standard output, with the header only once.
  ///
  /// - Returns: The file to which the list of bad records was copied, if there is one.
  package static func printOutput(of folder: String, _ cancellation: JobCancellation) throws
    -> String?
  {
    for (index, part) in try parts(of: folder).enumerated() {
      var isInHeader = index > 0 && (part.path.hasSuffix(".csv") || part.path.hasSuffix(".tsv"))
      var isQuoted = false
      try Files.forEachPiece(of: part.path) { piece in
        try cancellation.check()
        var rest = piece
        while isInHeader, let byte = rest.popFirst() {
          if byte == .quote { isQuoted.toggle() }
          isInHeader = isQuoted || byte != .lineFeed
        }
        let code = writeAll(Array(rest), to: STDOUT_FILENO)
        // As after `| head`: the reader has all that it wants.
        guard code == 0 || code == EPIPE else { throw Files.failed(.output, "write to", "-", code) }
      }
    }
    guard let bad = try? Files.readOutput(OutputLayout.bad, in: folder) else { return nil }
    let kept = try Files.makePrivateFolder("cyclades-bad-records")
    try Files.writeOutput(bad, as: OutputLayout.bad, in: kept)
    return "\(kept)/\(OutputLayout.bad)"
  }
}
