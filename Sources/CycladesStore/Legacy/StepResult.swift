internal import CycladesStateMachine

/// The one reply to all steps of cluster versions 5 and 6. Audits compare its bytes between replicas.
struct StepResult: FieldRecord {
  enum Status: UInt8, BinaryRecord {
    case ok = 2
    case conflict, stalled, moved, aborted, oversized, failed, undone, needsKeys, needsCalls
    case waiting, unfinished
  }

  var status = Status.ok
  var slot: UInt64 = 0
  var replies: [UInt8] = []
  var values: [UInt8] = []
  var keys: [[UInt8]] = []
  var number: UInt64 = 0
  var validUntil = UInt64.max
  var writeBacks: [WriteBack] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&status, &slot, &replies, &values)
    try coder.code(&keys, &number, &validUntil, &writeBacks)
  }
}

extension StepResult {
  init(_ error: StepError) {
    switch error {
    case .conflict, .pendingWrites: self.init(status: .conflict)
    case .stalled: self.init(status: .stalled)
    case .waiting: self.init(status: .waiting)
    case .moved(let patterns): self.init(status: .moved, keys: patterns)
    case .aborted: self.init(status: .aborted)
    case .failed(let reply): self.init(status: .failed, replies: reply)
    case .undone(let replies): self.init(status: .undone, replies: replies)
    case .oversized(let byteCount): self.init(status: .oversized, number: byteCount)
    case .needsKeys(let keys): self.init(status: .needsKeys, keys: keys)
    case .needsCalls(let byteCount): self.init(status: .needsCalls, number: byteCount)
    case .unfinished: self.init(status: .unfinished)
    case .unanswered: preconditionFailure("no shard replies that it has not answered")
    }
  }
}
