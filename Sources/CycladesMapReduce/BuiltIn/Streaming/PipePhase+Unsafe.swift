/// One phase of a job as a filter, for an engine that shuffles lines of text itself.
///
/// A pair is the line `GROUP TAB REST:VALUE` in hexadecimal, where the key is GROUP followed by
/// REST. Hexadecimal keeps the order of keys and survives any engine's handling of text.
package enum PipePhase: String, CaseIterable, Sendable {
  case map, reduce

  /// Returns a registry in which the job does only this phase.
  package func registry(of job: String, in jobs: JobRegistry) throws -> JobRegistry {
    let whole = try jobs.code(job)
    var code = whole
    code.order = .sorted
    code.keepsInputOrder = { _ in false }
    switch self {
    case .map:
      code.rowFormat = nil
      code.makeTask = { Self.printing(try whole.makeTask($0), valueBytes: 8 * whole.valueWords) }
    case .reduce:
      (code.format, code.tables) = (.lines, nil)
      code.makeTask = {
        var task = try whole.makeTask($0)
        task.makeMapper = { context in
          unsafe RecordMapper(context) {
            try unsafe Self.parse(RawSpan(_unsafeBytes: $0), valueBytes: 8 * whole.valueWords, $1)
          }
        }
        return task
      }
    }
    guard !whole.isHidden, !whole.readsSecondTable else {
      throw MapReduceError(.usage, "'\(job)' cannot run as a pipe")
    }
    var jobs = jobs
    jobs.add(code)
    return jobs
  }

  /// The task with a reduce that writes its pairs as they are, after combining them if it can.
  private static func printing(_ whole: TaskCode, valueBytes: Int) -> TaskCode {
    func write(_ key: RawSpan, _ value: RawSpan, _ output: inout ReduceOutput) {
      let cut = whole.groupLength?(key) ?? key.byteCount
      appendHex(key.extracting(first: cut), then: .tab, &output.text)
      appendHex(key.extracting(droppingFirst: cut), then: UInt8(ascii: ":"), &output.text)
      appendHex(value, then: .lineFeed, &output.text)
      output.endRecord()
    }
    var task = TaskCode(columns: [], makeMapper: whole.makeMapper) { records, _, output in
      try records.withRecords { write($0, $1, &output) }
    }
    guard case .folding(let add, _) = whole.reduce else { return task }
    task.reduce = .folding(add: add) { count, memory, output in
      for index in 0..<count {
        unsafe write(
          RawSpan(
            _unsafeStart: memory.keys[index].unsafelyUnwrapped,
            byteCount: Int(memory.lengths[index])),
          RawSpan(_unsafeStart: memory.places[index].unsafelyUnwrapped, byteCount: valueBytes),
          &output)
      }
    }
    return task
  }

  private static func appendHex(_ bytes: RawSpan, then end: UInt8, _ text: inout ByteWriter) {
    func digit(_ value: UInt8) -> UInt8 {
      value + (value < 10 ? .zeroDigit : UInt8(ascii: "a") - 10)
    }
    for index in bytes.byteOffsets {
      text.append(digit(bytes.byte(index) >> 4))
      text.append(digit(bytes.byte(index) & 15))
    }
    text.append(end)
  }

  /// Decodes hexadecimal up to the first other byte, and returns the offset of that.
  private static func readHex(_ line: RawSpan, from start: Int, into bytes: inout ByteWriter) -> Int
  {
    func value(_ digit: UInt8) -> UInt8? {
      digit.isDigit ? digit - .zeroDigit : (0x61...0x66).contains(digit) ? digit - 0x57 : nil
    }
    var offset = start
    while offset + 1 < line.byteCount, let high = value(line.byte(offset)),
      let low = value(line.byte(offset + 1))
    {
      bytes.append(high << 4 | low)
      offset += 2
    }
    return offset
  }

  private static func parse(_ lines: RawSpan, valueBytes: Int, _ work: MapWork) throws {
    var pairs = PairWriter(work)
    var count = 0
    try lines.forEachLine { line in
      let tab = readHex(line, from: 0, into: &pairs.key)
      let colon = readHex(line, from: tab + 1, into: &pairs.key)
      let end = readHex(line, from: colon + 1, into: &pairs.value)
      guard end == line.byteCount, line.byte(tab) == .tab, line.byte(colon) == UInt8(ascii: ":"),
        valueBytes == 0 || end - colon - 1 == 2 * valueBytes
      else {
        throw MapReduceError(
          .input, "the line \(line.copied().excerpt()) is not from 'pipe map' of this job")
      }
      pairs.commit()
      count += 1
    }
    try work.windowDone(records: count, overflowed: pairs.flush())
  }
}
