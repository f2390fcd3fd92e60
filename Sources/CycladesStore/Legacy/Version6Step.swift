internal import CycladesStateMachine

// This folder replays the steps of cluster versions 5 and 6, which no coordinator of this build sends. A
// shard replies in the form in which it was asked, because audits compare the replies of replicas.
//
// It stays for as long as the data of release 0.5.0 must open: that release sends these steps while its
// cluster is below version 7.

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
  mutating func fields(of kind: Version6Kind, _ coder: inout some FieldCoder & ~Escapable)
    throws(RecordError)
  static func result(of answer: Answer) -> StepResult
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

  static func version6Reply(_ result: Result<Answer, StepError>, at slot: LogSlot) -> StepResult {
    var reply: StepResult
    do { reply = Self.result(of: try result.get()) } catch { reply = StepResult(error) }
    reply.slot = slot
    return reply
  }
}

extension Version6Step where Answer == LogSlot {
  static func result(of answer: Answer) -> StepResult { StepResult() }
}

extension Version6Step where Answer == Verdict {
  static func result(of verdict: Verdict) -> StepResult {
    StepResult(
      replies: verdict.replies, number: verdict.isUnfinished ? 1 : 0, writeBacks: verdict.writeBacks
    )
  }
}
