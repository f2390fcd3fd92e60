/// The values of the current group. A sequence cannot throw, so it keeps its error.
@usableFromInline @safe
final class GroupValues<Value: Codable & SendableMetatype>: Sequence, IteratorProtocol {
  @usableFromInline let groups: GroupCursor
  @usableFromInline let codec: ValueCodec<Value>

  /// The rest of the current pack.
  @exclusivity(unchecked) @usableFromInline var pack = unsafe UnsafeRawBufferPointer(
    start: nil, count: 0)
  @safe @exclusivity(unchecked) @usableFromInline var isOver = false
  @safe @exclusivity(unchecked) @usableFromInline var hasBegun = false
  @usableFromInline var failure: (any Error)?

  @inlinable init(_ groups: GroupCursor, _ codec: ValueCodec<Value>) {
    (self.groups, self.codec) = (groups, codec)
  }

  @usableFromInline func makeIterator() -> GroupValues {
    if exchange(&hasBegun, with: true) { failure = failure ?? MapReduceError.valuesReadTwice }
    return self
  }

  @inlinable @inline(__always) func next() -> Value? {
    do {
      if try unsafe !pack.isEmpty || nextPack() { return try unsafe codec.read(from: &pack) }
    } catch {
      failure = error
      unsafe pack = UnsafeRawBufferPointer(start: nil, count: 0)
    }
    isOver = true
    return nil
  }

  @inlinable func nextPack() throws -> Bool {
    guard !isOver, try groups.nextValue() else { return false }
    // The cursor keeps the bytes until its next move.
    groups.withValue { unsafe $0.withUnsafeBytes { unsafe pack = $0 } }
    return true
  }
}

extension MapReduceError {
  static let valuesReadTwice = MapReduceError(
    .job, "reduce read its values twice; copy them into an array first")
}
