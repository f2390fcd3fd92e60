internal import CycladesReplication

/// `stream`: a job whose mapper, combiner and reducer are shell commands.
package struct StreamJob: JobStep {
  package static let name = "stream"

  let mapper: String
  let combiner: String?
  let reducer: String?

  package init(mapper: String, combiner: String? = nil, reducer: String? = nil) {
    (self.mapper, self.combiner, self.reducer) = (mapper, combiner, reducer)
  }

  static var code: JobCode {
    var code = JobCode(name: name) { try StreamJob(arguments: $0.arguments).task($0) }
    code.runsCommands = true
    return code
  }

  private func task(_ setup: JobSetup) throws -> TaskCode {
    guard reducer == nil || !setup.goesIntoStore else {
      throw MapReduceError(
        .usage, "a reducer may change keys, so it cannot write to a store's shards; use a folder")
    }
    var running: StreamCommand?
    return TaskCode(columns: ["key", "value"].map { OutputColumn(name: $0) }) {
      try StreamMapper(self, setup, $0)
    } merge: { records, _, output in
      guard let reducer else { return try records.withRecords { try Self.write($0, $1, &output) } }
      let command = try running ?? StreamCommand("reducer", reducer, setup, output.memory)
      running = command
      while command.wantsInput {
        command.process.endsInput = try !records.withRecords(command.send)
      }
      output.endsStep = true
      return try command.step { try Self.write($0, $1, &output) }
    }
  }

  private static func write(_ key: RawSpan, _ value: RawSpan, _ output: inout ReduceOutput) throws {
    guard output.format == .text else {
      return try output.write(
        ByteString.self, key, ByteString(value.extracting(droppingFirst: 1).copied()))
    }
    output.text.append(key)
    output.text.append(value)
    output.text.append(UInt8.lineFeed)
    output.endRecord()
  }
}

/// Runs the mapper once for each file of a split, and the combiner on sorted batches of its output.
///
/// Batches end after fixed amounts of output, however the pipe delivers it, so that every attempt
/// writes the same blocks.
private final class StreamMapper: SplitMapper {
  private let job: StreamJob
  private let setup: JobSetup
  private let context: MapContext
  private var reader: SplitReader?
  private var mapper: (command: StreamCommand, file: String)?
  /// Input that was read and not handed to a mapper yet.
  private var window: (bytes: [UInt8], file: String)?
  /// The mapper's output that waits for the combiner, and what came after the batch was full.
  private let batch: PairLog?
  private var batchBytes = 0
  private var surplus: [(key: [UInt8], value: [UInt8])] = []
  private var combiner: (command: StreamCommand, next: Int)?
  private var uncheckedBytes = 0

  init(_ job: StreamJob, _ setup: JobSetup, _ context: MapContext) throws {
    (self.job, self.setup, self.context) = (job, setup, context)
    batch = try job.combiner.map { _ in
      try PairLog(
        valueBytes: 0, partitioner: Partitioner(count: 1, boundaries: [], choose: nil),
        memory: PairMemory())
    }
  }

  private var isBatchFull: Bool { batchBytes > context.work.flushBytes / 3 }

  func begin(_ split: InputSplit) { reader = context.reader(of: split) }

  func finish() throws { if let failure = context.work.log?.failure { throw failure } }

  func step() throws -> Bool {
    let isMapped = reader == nil && window == nil && mapper == nil
    if let batch, isBatchFull || isMapped && batchBytes > 0 {
      try combine(batch)
      return true
    }
    try feed()
    guard let command = mapper?.command else { return !isMapped }
    let log = batch ?? context.work.log
    var pairs = PairWriter(batch?.memory ?? context.work.memory) { log?.append($0) }
    if try !command.step({ batch == nil ? try emit($0, $1, &pairs) : stage($0, $1, &pairs) }) {
      mapper = nil
    }
    pairs.flush()
    return true
  }

  private func feed() throws {
    guard mapper?.command.wantsInput ?? true else { return }
    if window == nil, let reader {
      let more = try unsafe reader.withNextWindow { bytes in
        context.work.beginWindow(at: reader.position, byteCount: bytes.count)
        window = (unsafe lines(RawSpan(_unsafeBytes: bytes)), context.work.path)
      }
      if !more { self.reader = nil }
    }
    if mapper == nil, let file = window?.file {
      mapper = (
        try StreamCommand("mapper", job.mapper, setup, context.work.memory, file: file), file
      )
    }
    guard let process = mapper?.command.process else { return }
    guard let window, window.file == mapper?.file else { return process.endsInput = true }
    process.input += window.bytes
    self.window = nil
  }

  /// The lines of a window, each ending in LF.
  private func lines(_ text: RawSpan) -> [UInt8] {
    var (bytes, count) = ([UInt8](), 0)
    bytes.reserveCapacity(text.byteCount + 1)
    text.forEachLine {
      bytes.append(span: $0.withoutCarriageReturn)
      bytes.append(.lineFeed)
      count += 1
    }
    context.work.count(records: count)
    return bytes
  }

  private func emit(_ key: RawSpan, _ value: RawSpan, _ pairs: inout PairWriter) throws {
    pairs.add(key, value)
    uncheckedBytes += key.byteCount + value.byteCount + 32
    guard uncheckedBytes > 1 << 20 else { return }
    uncheckedBytes = 0
    try context.work.windowDone(records: 0, overflowed: pairs.flush())
  }

  private func stage(_ key: RawSpan, _ value: RawSpan, _ pairs: inout PairWriter) {
    guard !isBatchFull else { return surplus.append((key.copied(), value.copied())) }
    pairs.add(key, value)
    batchBytes += key.byteCount + value.byteCount + 48
  }

  private func combine(_ batch: PairLog) throws {
    if let failure = batch.failure { throw failure }
    if combiner == nil { _ = try batch.arrange(sorted: true) }
    let command =
      try combiner?.command
      ?? StreamCommand("combiner", job.combiner ?? "", setup, context.work.memory)
    var next = combiner?.next ?? 0
    while command.wantsInput {
      next += try batch.withRecords(from: next, scratch: context.memory.text, command.send)
      command.process.endsInput = next == batch.count
    }
    combiner = (command, next)
    var pairs = PairWriter(context.work)
    let more = try command.step { try emit($0, $1, &pairs) }
    pairs.flush()
    guard !more else { return }
    batch.reset()
    let waiting = surplus
    (combiner, batchBytes, surplus) = (nil, 0, [])
    var staged = PairWriter(batch.memory, drain: batch.append)
    for (key, value) in waiting { stage(key.rawSpan, value.rawSpan, &staged) }
    staged.flush()
  }
}
