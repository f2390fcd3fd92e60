internal import CycladesStateMachine

extension Prepare: Version6Step {
  var version6Kind: Version6Kind? { trial == nil ? .prepare : .trial }

  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  {
    try coder.code(&attempt, &home, &timeout)
    guard kind == .trial else { return try coder.code(&loanBytesMax, &share) }
    var trial = trial ?? Trial()
    try coder.code(&trial.isOpen, &share.slots, &trial.context, &trial.calls)
    self.trial = trial
  }

  static func result(of vote: Vote) -> StepResult {
    StepResult(
      replies: vote.trial?.encoded ?? vote.replies, values: vote.values, number: vote.logTime,
      validUntil: vote.validUntil)
  }

  func answer(in result: StepResult) throws(StepError) -> Vote {
    try result.check()
    let replies = result.replies
    return Vote(
      slot: result.slot, logTime: result.number, validUntil: result.validUntil, replies: replies,
      values: result.values, trial: trial == nil ? nil : TrialResults(decoding: replies.rawSpan))
  }
}

extension Decide: Version6Step {
  var version6Kind: Version6Kind? { conclusion == nil ? .decide : .conclude }

  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  {
    guard kind == .conclude else {
      try coder.code(&attempt, &share, &participants, &context)
      return try coder.code(&session, &validUntil, &undo, &mayRelocate)
    }
    var conclusion = conclusion ?? Conclusion()
    try coder.code(&attempt.id, &conclusion.writes, &conclusion.follows)
    try coder.code(&validUntil, &session, &conclusion.reply)
    self.conclusion = conclusion
  }
}

// A node that recovers an ordered transaction may not know yet that the cluster has version 7.

extension Commit: Version6Step {
  var version6Kind: Version6Kind? { predecessors.isEmpty ? .commit : nil }

  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  {
    try coder.code(&id, &decidedAt, &writeBack)
  }
}

extension Resolve: Version6Step { var version6Kind: Version6Kind? { isOrdered ? nil : .resolve } }
extension Release: Version6Step { var version6Kind: Version6Kind? { .release } }
extension Forget: Version6Step { var version6Kind: Version6Kind? { .forget } }
extension Stage: Version6Step { var version6Kind: Version6Kind? { .stage } }

/// A read either ran its share or validated it.
extension ShareRead: Version6Step {
  var version6Kind: Version6Kind? { .read }

  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  {
    if !onlyValidates { unchangedSince = nil }
    try coder.code(&share, &horizon, &unchangedSince)
    onlyValidates = unchangedSince != nil
  }

  static func result(of answer: Answer) -> StepResult {
    StepResult(replies: answer.replies, values: answer.marks)
  }

  func answer(in result: StepResult) throws(StepError) -> Answer {
    if !onlyValidates { try result.check(isWrite: false) }
    return Answer(slot: result.slot, replies: result.replies, marks: result.values)
  }
}

extension Retry: Version6Step {
  var version6Kind: Version6Kind? { .retry }

  static func result(of reply: [UInt8]) -> StepResult { StepResult(replies: reply) }

  func answer(in result: StepResult) throws(StepError) -> [UInt8] {
    try result.check(isWrite: isWrite)
    return result.replies
  }
}

extension Measure: Version6Step {
  var version6Kind: Version6Kind? { .measure }

  static func result(of size: UInt64?) -> StepResult {
    StepResult(status: size == nil ? .conflict : .ok, number: size ?? 0)
  }

  func answer(in result: StepResult) -> UInt64? { result.status == .ok ? result.number : nil }
}

extension Fetch: Version6Step {
  var version6Kind: Version6Kind? { .fetch }

  static func result(of answer: Answer) -> StepResult {
    StepResult(replies: answer.next?.encoded ?? [], values: answer.records)
  }

  func answer(in result: StepResult) throws(StepError) -> Answer {
    try result.check()
    let next = result.replies
    return Answer(records: result.values, next: Fetch(decoding: next.rawSpan))
  }
}

extension LockRequest: Version6Step {
  var version6Kind: Version6Kind? { nil }

  static func result(of reply: LockReply) -> StepResult { StepResult(.malformed) }

  func answer(in result: StepResult) throws(StepError) -> LockReply { throw .malformed }
}
