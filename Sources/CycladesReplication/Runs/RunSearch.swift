/// A search of runs that leaves the reading of their blocks to its caller.
package protocol RunSearch: Sendable {
  /// Searches what is in memory, and returns the block to read next; `nil` at the end.
  mutating func nextRead() throws(RunError) -> BlockRead?
  /// Takes the block that `nextRead` has asked for.
  mutating func take(_ block: RawSpan, at offset: Int) throws(RunError)
}

package struct BlockRead {
  let run: Run
  let range: Range<Int>
}

extension RunSearch {
  /// Reads the rest, and blocks meanwhile.
  package mutating func finish() throws {
    while let next = try nextRead() {
      try next.run.read(next.range) { try take($0, at: next.range.lowerBound) }
    }
  }
}
