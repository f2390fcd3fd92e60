internal import CycladesStateMachine

/// Decodes a step, passes it to the part of the shard that serves it, and encodes the result.
struct StepServer {
  let store: StoreShard
  let context: ApplyContext
  let mayWrite: Bool

  @inline(never)
  func perform(_ bytes: RawSpan, _ reply: inout Reply) {
    let number = bytes.littleEndianInteger(at: StepKind.headerBytes - 1, as: UInt8.self) ?? .max
    let old = Version6Kind(rawValue: number)
    let participant = store.participant

    func serve<Step: Version6Step>(_ run: (Step, ApplyContext) throws(StepError) -> Step.Answer) {
      let step =
        if let old { Step(old, decoding: bytes) } else {
          Step(decoding: bytes, at: StepKind.headerBytes)
        }
      var result = Result<Step.Answer, StepError>.failure(.malformed)
      if let step, step.isWrite == mayWrite || Step.kind == .retry {
        do { result = .success(try run(step, context)) } catch { result = .failure(error) }
      }
      old == nil
        ? result.encode(to: &reply)
        : Step.version6Reply(result, at: context.slot).encode(to: &reply)
    }

    if mayWrite { participant.beginLoggedStep() }
    store.shard.observers.keyspaceStats.isCounting = !mayWrite || store.shard.outbox != nil
    defer {
      store.shard.resetScope()
      store.slowLog?.endStep()
    }
    switch old?.current ?? StepKind(rawValue: number) {
    case .prepare: serve(participant.prepare)
    // The shard is about to switch, and would fail a script that leaves its keys until then.
    case .decide where old == nil && !store.clusterVersion.has(.interactiveTransactions):
      Result<Verdict, StepError>.failure(ShareRunner(store: store).moved).encode(to: &reply)
    case .decide: serve(participant.decide)
    case .commit: serve(participant.commit)
    case .release: serve(participant.release)
    case .resolve: serve(participant.resolve)
    case .forget: serve(participant.forget)
    case .queue: serve { (request: LockRequest, _) in participant.queue.perform(request) }
    case .read: serve(ShareRunner(store: store).read)
    case .retry:
      serve { (retry: Retry, _) throws(StepError) in
        try participant.retry(retry, context, mayWrite: mayWrite)
      }
    case .measure:
      serve { (_: Measure, _) in
        store.shard.observers.meter?.isCold == true ? UInt64(store.usedBytes) : nil
      }
    case .fetch: serve(ValueStager(store: store).fetch)
    case .stage: serve(ValueStager(store: store).stage)
    case .upload:
      guard mayWrite, let upload = Upload(decoding: bytes, at: StepKind.headerBytes) else {
        fallthrough
      }
      ValueStager(store: store).apply(upload, context, &reply)
    case nil: Result<LogSlot, StepError>.failure(.malformed).encode(to: &reply)
    }
  }
}
