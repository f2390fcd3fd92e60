internal import CycladesStateMachine

extension Prepare: Version6Step {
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
}

extension Decide: Version6Step {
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

extension Commit: Version6Step {
  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  {
    try coder.code(&id, &decidedAt, &writeBack)
  }
}

extension Resolve: Version6Step {}
extension Release: Version6Step {}
extension Forget: Version6Step {}
extension Stage: Version6Step {}

/// A read either ran its share or validated it.
extension ShareRead: Version6Step {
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
}

extension Retry: Version6Step {
  static func result(of reply: [UInt8]) -> StepResult { StepResult(replies: reply) }
}

extension Measure: Version6Step {
  static func result(of size: UInt64?) -> StepResult {
    StepResult(status: size == nil ? .conflict : .ok, number: size ?? 0)
  }
}

extension Fetch: Version6Step {
  static func result(of answer: Answer) -> StepResult {
    StepResult(replies: answer.next?.encoded ?? [], values: answer.records)
  }
}

extension LockRequest: Version6Step {
  static func result(of reply: LockReply) -> StepResult { StepResult(.malformed) }
}
