/// The values of the current group. A sequence cannot throw, so it keeps its error.
@usableFromInline @safe
final class GroupValues<Value: Codable & SendableMetatype>: Sequence, IteratorProtocol {
  @usableFromInline let groups: GroupCursor
  @usableFromInline let codec: ValueCodec<Value>

  /// The rest of the current pack.
  @safe @exclusivity(unchecked) @usableFromInline var pack = PackReader()
  @safe @exclusivity(unchecked) @usableFromInline var isOver = false
  @safe @exclusivity(unchecked) @usableFromInline var hasBegun = false
  @safe @exclusivity(unchecked) @usableFromInline var failure: (any Error)?

  @inlinable init(_ groups: GroupCursor, _ codec: ValueCodec<Value>) {
    (self.groups, self.codec) = (groups, codec)
  }

  @inlinable func makeIterator() -> GroupValues {
    if exchange(&hasBegun, with: true) { failure = failure ?? MapReduceError.valuesReadTwice }
    return self
  }

  /// The values of the current pack, if they have one size.
  @inlinable var underestimatedCount: Int {
    codec.fixedBytes > 0 && (pack.count > 0 || nextPack()) ? pack.count / codec.fixedBytes : 0
  }

  @inlinable @inline(__always) func next() -> Value? {
    guard pack.count > 0 || nextPack() else { return nil }
    do { return try codec.read(from: &pack) } catch {
      stop(error)
      return nil
    }
  }

  @inlinable func nextPack() -> Bool {
    do {
      while !isOver, pack.count == 0 {
        isOver = try !groups.nextValue()
        // The cursor keeps the bytes until its next move.
        if !isOver { pack = groups.pack }
      }
    } catch {
      stop(error)
    }
    return !isOver
  }

  @inlinable func stop(_ error: any Error) {
    failure = error
    pack = PackReader()
    isOver = true
  }
}

extension GroupCursor {
  /// The current value.
  @usableFromInline var pack: PackReader { withValue { PackReader($0) } }
}

extension MapReduceError {
  @usableFromInline static let valuesReadTwice = MapReduceError(
    .job, "reduce read its values twice; copy them into an array first")
}
