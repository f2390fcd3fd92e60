internal import CCycladesShuffle
internal import CycladesSupport
internal import CycladesTransport
internal import Dispatch
import Glibc
import Synchronization

/// Runs a job in this process: on the calling thread, or on several.
///
/// Threads take tasks from two counters, all maps before any reduce, and share nothing else until a
/// reduce reads the blocks that other threads sealed. Tasks are cut by the input alone, so the
/// output is the same bytes for any number of threads.
///
/// If the job's combiner ignores order, a thread maps all its splits into one table, so that keys
/// common to those splits are combined before anything is written. If the job keeps the order of its input
/// and has a part for each split, each map task writes its part, and there is no reduce.
@safe final class LocalRunner {
  private let job: PlannedJob
  private let folder: any JobOutput
  private let cancellation: JobCancellation
  private let threads: Int
  private let share: MemoryShare
  private let started = ContinuousClock.now
  private let trace: JobTrace

  private let nextMap = Atomic(0)
  private let nextPart = Atomic(0)
  private let rowsDone = Atomic(0)
  private let mapsWriteParts: Bool
  private let mapsLeft: Atomic<Int>
  private let failed = Atomic(false)
  private let mapsEnded = DispatchSemaphore(value: 0)
  private let threadsEnded = DispatchSemaphore(value: 0)
  private let state: Mutex<State>

  private struct State {
    /// Sealed outputs, indexed by their first split. An output that covers several splits leaves
    /// gaps.
    var outputs: [SharedOutput?]
    var reports: [MapReport?]
    var parts: [PartInfo?]
    /// Parts for a store, kept until all are finished.
    var kept: [KeptPart?]
    var mapped = 0
    var mappedBytes = 0
    var reduced = 0
    var running: Int
    var spilledBytes = 0
    var failure: (any Error)?
  }

  /// Sealed, and read by several threads from then on.
  private struct SharedOutput: @unchecked Sendable {
    let output: MapOutput
  }

  init(_ job: PlannedJob, into folder: any JobOutput, cancellation: JobCancellation) {
    self.job = job
    self.folder = folder
    self.cancellation = cancellation
    let wanted = job.configuration.threads
    let available = wanted > 0 ? wanted : SystemLimits().processorCount
    let affordable = MemoryShare.threadLimit(
      budget: job.configuration.memoryBytes, usesParquet: job.setup.usesParquet)
    let most = min(available, affordable, 256)
    share = MemoryShare(budget: job.configuration.memoryBytes, threads: most)
    // A small job would spend more on starting threads than they could save.
    let isSmall =
      job.plan.byteCount < 1 << 20 && job.plan.splits.count == 1 && job.setup.partitions == 1
    threads = isSmall ? 1 : most
    mapsLeft = Atomic(job.plan.splits.count)
    mapsWriteParts =
      job.code.keepsInputOrder(job.setup) && job.setup.partitions == job.plan.splits.count
    trace = JobTrace(job.configuration.trace != nil)
    state = Mutex(
      State(
        outputs: Array(repeating: nil, count: job.plan.splits.count),
        reports: Array(repeating: nil, count: job.plan.splits.count),
        parts: Array(repeating: nil, count: job.setup.partitions),
        kept: Array(repeating: nil, count: job.setup.partitions), running: threads))
  }

  /// Runs the job to its end and reports from the calling thread.
  func run(report: (JobProgress) -> Void) throws -> JobSummary {
    var handles: [pthread_t] = []
    // The pools outlive the threads, because every thread reads the blocks of the others.
    let pools = (0..<threads).map { _ in BufferPool(budgetBytes: 1 << 40) }
    if threads == 1 {
      work(0, pools[0]) { report(progress) }
    } else {
      // The threads get their own heaps, and cannot reuse the pages that sampling the input freed.
      if job.setup.usesParquet { cyc_shuffle_trim_heap() }
      for index in 0..<threads {
        let box = ThreadWork { [self] in
          JobCancellation.$current.withValue(cancellation) { work(index, pools[index]) {} }
        }
        do { handles.append(try box.start()) } catch {
          // Stop the running threads, which would otherwise write into a discarded folder.
          failed.store(true, ordering: .releasing)
          for handle in handles { pthread_join(handle, nil) }
          throw error
        }
      }
      while threadsEnded.wait(timeout: .now() + .milliseconds(100)) == .timedOut {
        report(progress)
      }
      for handle in handles { pthread_join(handle, nil) }
    }
    defer { state.withLock { $0.outputs = [] } }
    if let failure = state.withLock({ $0.failure }) { throw failure }
    report(progress)
    // Nothing is committed yet. For a short job, that was the only report.
    try cancellation.check()
    try job.store?.write(all: state.withLock { $0.kept.compactMap(\.self) }) {
      try cancellation.check()
    }
    return try finish()
  }

  private func finish() throws -> JobSummary {
    var summary = job.summary
    let (reports, parts, spilled) = state.withLock { ($0.reports, $0.parts, $0.spilledBytes) }
    for report in reports.compactMap(\.self) { summary.add(report, names: job.code.counters) }
    for part in parts.compactMap(\.self) { summary.add(part, names: job.code.counters) }
    summary.mapAttempts = summary.mapTasks
    summary.reduceAttempts = summary.reduceTasks
    summary.spilledBytes = spilled
    try summary.checkFindings()
    try folder.complete(
      job: job.setup.name, arguments: job.setup.arguments, parts: parts.compactMap(\.self),
      badRecords: reports.compactMap(\.self).flatMap(\.badRecords))
    JobTrace.keep(trace.text, at: job.configuration.trace)
    return summary
  }

  private var progress: JobProgress {
    var progress = job.progress
    progress.workers = threads
    progress.rowsDone = rowsDone.load(ordering: .relaxed)
    progress.elapsed = ContinuousClock.now - started
    state.withLock {
      progress.mapsDone = $0.mapped
      progress.inputBytesDone = $0.mappedBytes
      progress.reducesDone = $0.reduced
    }
    return progress
  }

  // MARK: One thread

  private func work(_ thread: Int, _ pool: BufferPool, _ report: () -> Void) {
    do {
      let store = BlockStore(
        pool: pool, folder: job.configuration.spillPath,
        limit: share.residentLimit(usesParquet: job.setup.usesParquet))
      let memory = try TaskMemory(pool: pool, store: store, share: share)
      try mapAll(thread, memory, report)
      while mapsLeft.load(ordering: .acquiring) > 0 {
        try check()
        // Each thread that wakes also wakes the next.
        if mapsEnded.wait(timeout: .now() + .milliseconds(100)) == .success { mapsEnded.signal() }
      }
      if !mapsWriteParts { try reduceAll(thread, memory, report) }
      state.withLock { $0.spilledBytes += store.spilledBytes }
    } catch {
      state.withLock { if $0.failure == nil { $0.failure = error } }
      // Set after recording the error, so that it precedes the errors of the threads that it stops.
      failed.store(true, ordering: .releasing)
      mapsEnded.signal()
    }
    state.withLock {
      $0.running -= 1
      if $0.running == 0 { threadsEnded.signal() }
    }
  }

  private func check() throws {
    try cancellation.check()
    if failed.load(ordering: .acquiring) { throw JobCancellation.error }
  }

  private func mapAll(_ thread: Int, _ memory: TaskMemory, _ report: () -> Void) throws {
    let splits = job.plan.splits
    var open: MapTask?
    var (first, unsealed) = (0, 0)
    while true {
      let index = nextMap.add(1, ordering: .relaxed).oldValue
      guard index < splits.count else { break }
      let start = trace.now
      if open == nil { first = index }
      open?.go(on: splits[index], index: index)
      let task = try retrying {
        let task =
          try open
          ?? MapTask(
            MapAttempt(job: job.id, map: index, attempt: 0), splits[index], code: job.code,
            setup: job.setup, memory: memory, store: job.store,
            part: mapsWriteParts
              ? openPart(folder.temporaryPath(partition: index, attempt: 0)) : nil)
        var counted = task.counters.records
        while try task.step() {
          try check()
          rowsDone.add(task.counters.records - counted, ordering: .relaxed)
          counted = task.counters.records
        }
        return task
      }
      unsealed += 1
      open = task.ignoresOrder ? task : nil
      if open == nil { try seal(task, first, &unsealed) }
      state.withLock {
        $0.mapped += 1
        $0.mappedBytes += splits[index].byteCount
      }
      trace.add("map \(index)", thread: thread, from: start)
      report()
    }
    if let open { try seal(open, first, &unsealed) }
  }

  private func seal(_ task: MapTask, _ first: Int, _ unsealed: inout Int) throws {
    let report = try task.finish()
    if let part = try task.finishPart() {
      try folder.publish(partition: first, attempt: 0)
      state.withLock {
        $0.parts[first] = part
        $0.reduced += 1
      }
    }
    let shared = SharedOutput(output: task.output)
    let bad = state.withLock {
      $0.outputs[first] = shared
      $0.reports[first] = report
      return $0.reports.reduce(0) { $0 + ($1?.counters.badRecords ?? 0) }
    }
    guard bad <= job.setup.badRecordLimit else {
      throw tooManyBadRecords(bad, limit: job.setup.badRecordLimit, nil, nil)
    }
    if mapsLeft.subtract(unsealed, ordering: .releasing).newValue == 0 { mapsEnded.signal() }
    unsealed = 0
  }

  /// Repeats a failed attempt as often as a coordinator would.
  private func retrying<Value>(_ attempt: () throws -> Value) throws -> Value {
    for _ in 1..<Coordinator.deathLimit {
      do { return try attempt() } catch is AttemptFailed { try check() }
    }
    return try attempt()
  }

  private func reduce(_ partition: Int, _ outputs: [SharedOutput], _ memory: TaskMemory) throws -> (
    PartInfo, KeptPart?
  ) {
    let task = try ReduceTask(
      code: job.code, setup: job.setup.naming(MapAttempt(job: job.id, map: partition, attempt: 0)),
      memory: memory)
    for shared in outputs {
      try task.add(shared.output, partition: partition)
      try check()
    }
    try task.finishInput()
    let kept = try job.store.map { _ in try KeptPart(in: job.configuration.spillPath) }
    let path = folder.temporaryPath(partition: partition, attempt: 0)
    let writer = try task.writer(to: kept ?? openPart(path))
    while try task.step(into: writer) { try check() }
    return (try task.finish(writer), kept)
  }

  private func reduceAll(_ thread: Int, _ memory: TaskMemory, _ report: () -> Void) throws {
    let outputs = state.withLock { $0.outputs.compactMap(\.self) }
    while true {
      let partition = nextPart.add(1, ordering: .relaxed).oldValue
      guard partition < job.setup.partitions else { return }
      let start = trace.now
      let (part, kept) = try retrying { try reduce(partition, outputs, memory) }
      if let kept {
        try job.store?.check(kept)
      } else {
        try folder.publish(partition: partition, attempt: 0)
      }
      state.withLock {
        $0.kept[partition] = kept
        $0.parts[partition] = part
        $0.reduced += 1
      }
      trace.add("reduce \(partition)", thread: thread, from: start)
      report()
    }
  }
}

/// A closure to run on a new POSIX thread.
@safe final class ThreadWork: @unchecked Sendable {
  private let body: () -> Void

  init(_ body: @escaping () -> Void) { self.body = body }

  func start() throws -> pthread_t {
    var handle = pthread_t()
    let argument = unsafe Unmanaged.passRetained(self)
    let result = unsafe pthread_create(
      &handle, nil,
      { argument in
        unsafe Unmanaged<ThreadWork>.fromOpaque(argument.unsafelyUnwrapped).takeRetainedValue()
          .body()
        return nil
      }, argument.toOpaque())
    guard result == 0 else {
      unsafe argument.release()
      throw MapReduceError(.worker, "cannot start a thread: \(systemErrorText(result))")
    }
    return handle
  }
}
