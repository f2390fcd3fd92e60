import CycladesReplication
import CycladesTransport
import Glibc
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

@Suite("Memory and size", .timeLimit(.minutes(3)), .serialized)
struct LimitTests {
  @Test("a record of 3 GiB is refused by name, without 3 GiB of memory")
  func hugeRecord() throws {
    let folder = try TemporaryFolder()
    let input = try folder.write("huge", "first\n")
    // A hole: no disk is used, and no newline is in it.
    #expect(unsafe truncate(input, 3 << 30) == 0)
    var job = JobConfiguration(job: "plain-lines", inputs: [input], output: folder.file("out"))
    job.threads = 1
    var jobs = JobRegistry()
    jobs.register(Lines.self)
    #expect {
      try MapReduce.run(job, jobs: jobs, logger: quiet)
    } throws: { "\($0)".contains("\(input) at byte 6: a record is larger than") }
    #expect(Files.entries(in: folder.path) == ["huge"])
  }

  @Test("a value above the limit of one pair is refused by name")
  func hugeValue() throws {
    let folder = try TemporaryFolder()
    let input = try folder.write("lines", "a\nb\n")
    var jobs = JobRegistry()
    jobs.register(Inflate.self)
    var job = JobConfiguration(job: "inflate", inputs: [input], output: folder.file("out"))
    job.threads = 1
    #expect {
      try MapReduce.run(job, jobs: jobs, logger: quiet)
    } throws: { "\($0)".contains("a key or value of more than 256 MiB") }
  }

  @Test("workers of a cluster have memory enough to cut alike what they map")
  func ampleMemory() throws {
    let (least, much) = (
      MemoryShare(budget: MemoryShare.ample, threads: 1), MemoryShare(budget: 1 << 40, threads: 1)
    )
    #expect(least.blockSize == much.blockSize && least.pairBytes >= MapWork.flushLimit)
    var configuration = ClusterWorkerConfiguration()
    configuration.memoryBytes = MemoryShare.ample - 1
    #expect {
      try MapReduceWorker.serve(
        nodes: [.loopback(port: 1)], configuration: configuration, jobs: .builtin, logger: quiet)
    } throws: { "\($0)".contains("memory must be 300 MiB") }
  }

  @Test("all blocks are back in the pool when a task and what it made are gone")
  func pool() throws {
    let folder = try TemporaryFolder()
    let input = try folder.write("text", (0..<200_000).map { "w\($0 % 70_000) x\n" }.joined())
    let pool = BufferPool(budgetBytes: 1 << 30)
    for memoryBytes in [1 << 30, 4 << 20] {
      for name in ["wordcount", "sort"] {
        let job = JobConfiguration(job: name, inputs: [input], output: folder.file("out"))
        let planned = try PlannedJob(job, jobs: .builtin)
        let share = MemoryShare(budget: memoryBytes, threads: 1)
        let memory = try TaskMemory(
          pool: pool,
          store: BlockStore(pool: pool, folder: folder.path, limit: share.blockBytes), share: share)
        do {
          let map = try MapTask(
            MapAttempt(job: 1, map: 0, attempt: 0), planned.plan.splits[0], code: planned.code,
            setup: planned.setup, memory: memory)
          while try map.step() {}
          _ = try map.finish()
          #expect(memoryBytes < 1 << 30 || pool.statistics.takenBlocks > 0)
          let reduce = try ReduceTask(code: planned.code, setup: planned.setup, memory: memory)
          try reduce.add(map.output, partition: 0)
          try reduce.finishInput()
          let part = try PartWriter(path: folder.file("part"), syncs: false)
          while try reduce.step(into: part) {}
          _ = try part.finish()
        }
        #expect(pool.statistics.takenBlocks == 0, "\(name) with \(memoryBytes) bytes")
      }
    }
  }

  /// What spill files in a folder take on the disk: without names, but open in this process.
  private func spilledBytes(in folder: TemporaryFolder) throws -> Int {
    let output = try shell(
      """
      for file in /proc/\(getpid())/fd/*; do
        case $(readlink $file) in '\(folder.path)'/.spill-*) stat -Lc %b $file;; esac
      done | awk '{ blocks += $1 } END { print blocks * 512 }'
      """)
    return try #require(Int(String(decoding: output.dropLast(), as: UTF8.self)))
  }

  @Test("the disk has the room back of what was merged, and of a task that is done")
  func diskSpace() throws {
    let folder = try TemporaryFolder()
    let filling = String(repeating: "x", count: 980)
    let input = try folder.write(
      "text", (0..<16_000).map { "\($0 * 7919 % 16_000) \(filling)\n" }.joined())
    var job = JobConfiguration(job: "sort", inputs: [input], output: folder.file("out"))
    job.splitBytes = 1 << 16
    job.partitions = 1
    let planned = try PlannedJob(job, jobs: .builtin)
    let pool = BufferPool(budgetBytes: 1 << 30)
    let share = MemoryShare(budget: 4 << 20, threads: 1)
    let store = BlockStore(pool: pool, folder: folder.path, limit: share.blockBytes)
    let memory = try TaskMemory(pool: pool, store: store, share: share)
    let outputs = try planned.plan.splits.enumerated().map { index, split in
      let map = try MapTask(
        MapAttempt(job: 1, map: index, attempt: 0), split, code: planned.code,
        setup: planned.setup, memory: memory)
      while try map.step() {}
      _ = try map.finish()
      return map.output
    }
    let mapped = try spilledBytes(in: folder)
    #expect(mapped > 10 << 20)
    do {
      let reduce = try ReduceTask(code: planned.code, setup: planned.setup, memory: memory)
      for output in outputs { try reduce.add(output, partition: 0) }
      let merged = try spilledBytes(in: folder) - mapped
      #expect(merged > 10 << 20 && merged < 20 << 20)
      try reduce.finishInput()
      let part = try PartWriter(path: folder.file("part"), syncs: false)
      while try reduce.step(into: part) {}
      #expect(try part.finish().recordCount == 16_000)
    }
    #expect(try spilledBytes(in: folder) == mapped)
    withExtendedLifetime(outputs) {}
  }

  @Test("a merged run is in blocks also behind a record that is larger than one")
  func blocksBehindLargeRecord() throws {
    let folder = try TemporaryFolder()
    let long = "0" + String(repeating: "x", count: 400 << 10)
    let input = try folder.write(
      "text", ([long] + (0..<200_000).map { "line \($0)" }).map { $0 + "\n" }.joined())
    var job = JobConfiguration(job: "sort", inputs: [input], output: folder.file("out"))
    job.partitions = 1
    let planned = try PlannedJob(job, jobs: .builtin)
    let pool = BufferPool(budgetBytes: 1 << 30)
    let share = MemoryShare(budget: 4 << 20, threads: 1)
    let store = BlockStore(pool: pool, folder: folder.path, limit: share.blockBytes)
    let memory = try TaskMemory(pool: pool, store: store, share: share)
    let name = MapAttempt(job: 1, map: 0, attempt: 0)
    let map = try MapTask(
      name, planned.plan.splits[0], code: planned.code, setup: planned.setup, memory: memory)
    while try map.step() {}
    _ = try map.finish()
    let cursor = try GroupCursor(map.output.blocks, valueBytes: 0, groupLength: nil, pool: pool)
    let merged = MapOutput(name, partitions: 1, memory: memory)
    try cursor.writeRun(to: merged, valueBytes: 0, blockSize: share.blockSize)
    #expect(merged.recordCount == 200_001)
    #expect(merged.blocks[0].count > 2_000_000 / share.blockSize)
  }

  /// Takes note of how much it is given at a time.
  private final class Sink: PartFile {
    var byteCount = 0
    var largest = 0
    func append(_ bytes: UnsafeRawBufferPointer) throws {
      byteCount += bytes.count
      largest = max(largest, bytes.count)
    }
    func finish(_ info: PartInfo, syncs: Bool) throws {}
  }

  @Test("what one key puts out may be more than there is memory for")
  func largeOutput() throws {
    let folder = try TemporaryFolder()
    let input = try folder.write("lines", "a\n")
    var jobs = JobRegistry()
    jobs.register(Flood.self)
    var job = JobConfiguration(job: "flood", inputs: [input], output: folder.file("out"))
    job.partitions = 1
    let planned = try PlannedJob(job, jobs: jobs)
    let pool = BufferPool(budgetBytes: 1 << 30)
    let share = MemoryShare(budget: 64 << 20, threads: 1)
    let store = BlockStore(pool: pool, folder: folder.path, limit: share.blockBytes)
    let memory = try TaskMemory(pool: pool, store: store, share: share)
    let map = try MapTask(
      MapAttempt(job: 1, map: 0, attempt: 0), planned.plan.splits[0], code: planned.code,
      setup: planned.setup, memory: memory)
    while try map.step() {}
    _ = try map.finish()
    let reduce = try ReduceTask(code: planned.code, setup: planned.setup, memory: memory)
    try reduce.add(map.output, partition: 0)
    try reduce.finishInput()
    let sink = Sink()
    let part = try PartWriter(to: sink)
    while try reduce.step(into: part) {}
    #expect(try part.finish().recordCount == 1200)
    #expect(sink.byteCount > 1200 << 20 && sink.largest < 4 << 20)
  }

  @Test("values of megabytes under many keys are taken")
  func largeValues() throws {
    let folder = try TemporaryFolder()
    let input = try folder.write("lines", "a\n")
    var jobs = JobRegistry()
    jobs.register(Copies.self)
    var job = JobConfiguration(job: "copies", inputs: [input], output: folder.file("out"))
    job.threads = 1
    #expect(try MapReduce.run(job, jobs: jobs, logger: quiet).outputRecords == 60)
    #expect(
      try Set(MapReduce.lines(of: job.output)) == Set((0..<60).map { "\($0)\t\(5 << 20)" }))
  }

  @Test(
    "a process stays within its budget and 64 MiB, sampled while it spills",
    // A sanitizer keeps much more beside each allocation.
    .disabled(if: isSanitized))
  func residentMemory() throws {
    let folder = try TemporaryFolder()
    _ = try shell(
      "awk 'BEGIN { for (i = 0; i < 800000; i++) print \"word-\" (i * 7919) % 650003, i }' "
        + "> '\(folder.file("text"))'")
    // The kernel's high-water mark in KiB, sampled until the process is gone. Mapped code is left
    // out: how much of a debug build is resident depends on the page cache.
    let output = try shell(
      """
      '\(program)' mapreduce wordcount --input '\(folder.file("text"))' --workers 0 --threads 2 \
        --output '\(folder.file("out"))' --memory 64 --json > '\(folder.file("summary"))' & \
      most=0; while mark=$(awk '/VmHWM/ { peak = $2 } /RssFile/ { print peak - $2 }' \
        /proc/$!/status 2> /dev/null) && [ -n "$mark" ]; do most=$mark; sleep 0.01; done; \
      wait $! && echo $most
      """)
    let text = String(decoding: output, as: UTF8.self)
    let most = try #require(Int(text.dropLast()))
    // The code of an optimised build and its libraries takes 26 MiB.
    #expect(most > 0 && most <= (64 + 64 - 26) << 10, "\(most) KiB")
    let summary = String(
      decoding: try shell("cat '\(folder.file("summary"))'"), as: UTF8.self)
    #expect(summary.contains("\"spilledBytes\":") && !summary.contains("\"spilledBytes\":0,"))
  }
}

/// Every line is a key.
private struct Lines: SortingJob {
  static let name = "plain-lines"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, NoValue>) {
    output.emit(line, NoValue())
  }
}

/// Emits a value larger than a pair may be.
private struct Inflate: ReducingJob {
  static let name = "inflate"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, ByteString>) {
    output.emit(line, ByteString([UInt8](repeating: 0, count: 257 << 20)))
  }
  func reduce(
    _ key: ByteString, _ values: inout Values<ByteString>, into output: inout ReduceOutput
  ) throws {}
}

/// Puts out 1200 times a megabyte for each line.
private struct Flood: ReducingJob {
  static let name = "flood"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) { output.emit(line, 1) }
  func reduce(
    _ key: ByteString, _ values: inout Values<Int>, into output: inout ReduceOutput
  ) throws {
    let megabyte = ByteString([UInt8](repeating: 0x78, count: 1 << 20))
    for _ in 0..<1200 { output.emit(megabyte) }
  }
}

/// Emits one value of 5 MiB under 60 keys.
private struct Copies: ReducingJob {
  static let name = "copies"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<Int, ByteString>) {
    let value = ByteString([UInt8](repeating: 0, count: 5 << 20))
    for key in 0..<60 { output.emit(key, value) }
  }
  func reduce(
    _ key: Int, _ values: inout Values<ByteString>, into output: inout ReduceOutput
  ) throws {
    while let value = try values.next() { output.emit(value.bytes.count) }
  }
}
