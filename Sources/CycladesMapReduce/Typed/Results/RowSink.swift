internal import CycladesReplication

/// The key of a job whose results have none. It has no columns.
@usableFromInline struct NoKey: Codable {
  @inlinable init() {}
}

/// The results of a job that writes rows without keys.
@usableFromInline final class RowResults<Output: Codable & SendableMetatype> {
  @usableFromInline let writer: TypedResultWriter<NoKey, Output>
  @usableFromInline let codec = ValueCodec<Output>()

  @inlinable init(_ name: String, decimalPlaces: Int, _ setup: TypedSetup) throws {
    writer = try TypedResultWriter(name, .columns(decimalPlaces: decimalPlaces), setup)
  }

  /// The code of a job whose map tasks make the results, and pass them to a `RowSink`.
  @inlinable func code(_ makeMap: @escaping TypedCode.MakeMap) -> TypedCode {
    TypedCode(writer.writer, makeMap: makeMap) { [self] packs, _, output in
      let hasMore = try packs.withRecords { _, bytes in
        var pack = PackReader(bytes)
        while pack.count > 0 { try writer.write(NoKey(), codec.read(from: &pack), into: &output) }
      }
      if !hasMore { try writer.flush(into: &output) }
      return hasMore
    }
  }
}

/// Takes the results that one map task makes, in their order.
///
/// A task that has a part of its own writes them there. Otherwise they go to a reduce in packs, whose key is
/// the split.
@usableFromInline final class RowSink<Output: Codable & SendableMetatype> {
  @usableFromInline let results: RowResults<Output>
  @usableFromInline let work: MapWork
  @usableFromInline let writer: TypedResultWriter<NoKey, Output>
  /// Whether the task has a part of its own.
  @usableFromInline let holdsResults: Bool
  @safe @exclusivity(unchecked) @usableFromInline var pack: ByteWriter
  /// The results of a row that may yet be skipped.
  @safe @exclusivity(unchecked) @usableFromInline var staged: [Output] = []
  @usableFromInline let stagesRows: Bool
  /// An error that fails the task, and not the row during which it arose.
  @safe @exclusivity(unchecked) @usableFromInline var failure: (any Error)?

  @inlinable init(_ results: RowResults<Output>, _ work: MapWork) throws {
    self.results = results
    self.work = work
    writer = results.writer
    holdsResults = work.part != nil
    stagesRows = work.skipsBadRecords
    pack = try work.makePack()
  }

  /// Runs a job's `map` on one row, of which nothing stays if that throws.
  @inlinable @inline(__always) func map(_ body: ((Output) throws -> Void) throws -> Void) throws {
    var hasEmitted = false
    do {
      try work.undoingCounts {
        try body { value in
          guard stagesRows else { return write(value) }
          staged.append(value)
          if staged.count < MapWork.stagedCountMax { return }
          hasEmitted = true
          writeStaged()
        }
      }
    } catch {
      staged.removeAll(keepingCapacity: true)
      throw hasEmitted ? work.failure(error, hasEmitted: true) : error
    }
    if stagesRows { writeStaged() }
  }

  @inlinable @inline(never) func writeStaged() {
    for value in staged { write(value) }
    staged.removeAll(keepingCapacity: true)
  }

  @inlinable @inline(__always) func write(_ value: Output) {
    guard failure == nil else { return }
    do {
      if holdsResults {
        if try writer.hold(NoKey(), value) { try writeBatch() }
        return
      }
      try results.codec.write(value, to: &pack)
      if pack.used >= MapWork.packBytes { try work.emit(pack: &pack) }
    } catch {
      failure = error
    }
  }

  /// Called after each batch.
  @inlinable func flush(isLast: Bool) throws {
    if let failure { throw failure }
    guard isLast else { return }
    try holdsResults ? writeBatch() : work.emit(pack: &pack)
  }

  @inlinable @inline(never) func writeBatch() throws {
    if let part = work.part { try writer.flush(into: &part.output) }
  }
}

extension MapWork {
  @inlinable static var packBytes: Int { 8 << 10 }

  @usableFromInline func makePack() throws -> ByteWriter {
    ByteWriter(try task.heldMemory().values)
  }

  /// Emits the results that are in `pack`, and empties it.
  @usableFromInline func emit(pack: inout ByteWriter) throws {
    guard pack.used > 0 else { return }
    var pairs = PairWriter(self)
    pairs.add(InputPlan.key(ofSplit: split).rawSpan, pack.span)
    pack.removeAll()
    try endPairs(overflowed: pairs.flush() || pack.overflowed)
  }
}
