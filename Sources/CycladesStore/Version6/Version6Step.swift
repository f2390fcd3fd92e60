internal import CycladesStateMachine

// This folder translates between today's steps and those of cluster versions 5 and 6. A shard replies
// in the form in which it was asked, and a coordinator asks in the old form until version 7.
//
// Remove the folder once the logs and nodes of 0.3.0 are no longer supported. `TransactionStep` then
// replaces `Version6Step` in `StepServer` and `TransactionCoordinator`.

enum Version6Kind: UInt8, BinaryRecord {
  case prepare, decide, commit, release, resolve, forget, retry, read, measure
  case trial, fetch, stage, conclude

  var current: StepKind {
    switch self {
    case .prepare, .trial: .prepare
    case .decide, .conclude: .decide
    case .commit: .commit
    case .release: .release
    case .resolve: .resolve
    case .forget: .forget
    case .retry: .retry
    case .read: .read
    case .measure: .measure
    case .fetch: .fetch
    case .stage: .stage
    }
  }
}

protocol Version6Step: TransactionStep {
  /// `nil` if it needs version 7, which the cluster then has.
  var version6Kind: Version6Kind? { get }
  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  static func result(of answer: Answer) -> StepResult
  func answer(in result: StepResult) throws(StepError) -> Answer
}

extension Version6Step {
  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  {
    try fields(&coder)
  }

  init?(_ kind: Version6Kind, decoding request: RawSpan) {
    self.init()
    var reader = ByteReader(request, at: StepKind.headerBytes)
    guard (try? fields(of: kind, &reader)) != nil, reader.isAtEnd else { return nil }
  }

  var version6Request: [UInt8]? {
    guard let kind = version6Kind else { return nil }
    var bytes = Reply()
    bytes.append(littleEndian: StepKind.code)
    kind.encode(to: &bytes)
    var step = self
    try? step.fields(of: kind, &bytes)
    return bytes.bytes
  }

  static func version6Reply(_ result: Result<Answer, StepError>, at slot: LogSlot) -> StepResult {
    var reply: StepResult
    do { reply = Self.result(of: try result.get()) } catch { reply = StepResult(error) }
    reply.slot = slot
    return reply
  }

  func result(inVersion6 reply: RawSpan) -> Result<Answer, StepError>? {
    guard let result = StepResult(decoding: reply) else { return nil }
    do { return .success(try answer(in: result)) } catch { return .failure(error) }
  }
}

extension Version6Step where Answer == LogSlot {
  static func result(of answer: Answer) -> StepResult { StepResult() }

  func answer(in result: StepResult) throws(StepError) -> Answer {
    try result.check()
    return result.slot
  }
}

extension Version6Step where Answer == Verdict {
  static func result(of verdict: Verdict) -> StepResult {
    StepResult(
      replies: verdict.replies, number: verdict.isUnfinished ? 1 : 0, writeBacks: verdict.writeBacks
    )
  }

  func answer(in result: StepResult) throws(StepError) -> Verdict {
    try result.check()
    return Verdict(
      slot: result.slot, replies: result.replies, writeBacks: result.writeBacks,
      isUnfinished: result.number > 0)
  }
}
