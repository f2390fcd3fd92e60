internal import CycladesStateMachine

/// Submits a write that is too large for one log entry. Its pieces are staged first, so that other
/// commands and heartbeats pass between them.
final class EntryUpload {
  typealias Completion = (Outcome, [UInt8]) -> Void

  private var bytes: [UInt8]
  private let upload: Upload
  private let shard: Int
  private let coordinator: TransactionCoordinator
  private let late: (([UInt8]) -> Void)?
  private var done: Completion?
  private var (offset, stagingCount) = (0, 0)

  init(
    _ bytes: [UInt8], to shard: Int, _ coordinator: TransactionCoordinator,
    late: (([UInt8]) -> Void)?, _ done: @escaping Completion
  ) {
    (self.bytes, self.shard, self.coordinator, self.late, self.done) = (
      bytes, shard, coordinator, late, done
    )
    upload = Upload(id: coordinator.nextID(), byteCount: UInt64(bytes.count))
  }

  func advance() {
    guard upload.byteCount <= StoreLimits.largestValueByteCount else {
      return fail(.notDone(.tooLarge))
    }
    while done != nil, offset < bytes.count, stagingCount < ValueTransfer.piecesInFlightMax {
      stageNextPiece()
    }
    guard stagingCount == 0, let done = done.take() else { return }
    bytes = []
    let late = late.map { late in
      { (reply: [UInt8]) in late(reply == Upload.incomplete ? [] : reply) }
    }
    coordinator.host?.submit(
      upload.packed(as: StepKind.upload), to: shard, isWrite: true, late: late
    ) { outcome, reply in
      reply == Upload.incomplete ? done(.notDone(.noLeader), []) : done(outcome, reply)
    }
  }

  private func stageNextPiece() {
    let (bytes, start) = (bytes, offset)
    offset = min(bytes.count, start + max(Knobs.current.entryBytesMax / 32, 256))
    var records = Reply()
    KeyTransfer.append(
      bytes.rawSpan.extracting(start..<offset), of: RawSpan(), kind: ValueKind.string.rawValue,
      deadline: nil, at: start, to: &records)
    stagingCount += 1
    coordinator.send(
      Stage(id: upload.id, beginsUpload: start == 0, records: records.bytes), to: shard
    ) { [self] result in
      stagingCount -= 1
      switch result.error {
      case nil: advance()
      case .unanswered(.notDone(let reason)): fail(.notDone(reason))
      default: fail(.notDone(.noLeader))
      }
    }
  }

  private func fail(_ outcome: Outcome) {
    guard let done = done.take() else { return }
    coordinator.send(Release(id: upload.id, ticket: Ticket(id: upload.id)), to: shard)
    done(outcome, [])
  }
}
