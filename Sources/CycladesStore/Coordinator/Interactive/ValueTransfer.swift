internal import CycladesPlanted
internal import CycladesStateMachine

/// Streams large values from one shard to another's workspace. Only a few pieces are in memory.
final class ValueTransfer {
  struct Route: Hashable {
    var fetch: Fetch
    let source: Int
    let target: Int
  }

  typealias Completion = (StepError?) -> Void

  private let route: Route
  /// Names the staged values in the target.
  private let number: UInt32
  private let attempt: OpenAttempt
  private var done: Completion?
  private var next: Fetch?
  private var isFetching = false
  private var stagingCount = 0
  /// Whether a piece is so large that later ones would overtake it.
  private var isUploading = false

  static let piecesInFlightMax = 8

  init(_ route: Route, number: UInt32, _ attempt: OpenAttempt, _ done: @escaping Completion) {
    (self.route, self.attempt, self.done, next) = (route, attempt, done, route.fetch)
    self.number = number
    next?.id = attempt.id
  }

  func advance() {
    guard done != nil, !isFetching, stagingCount < (isUploading ? 1 : Self.piecesInFlightMax) else {
      return
    }
    guard let fetch = next else {
      if stagingCount == 0 { done.take()?(nil) }
      return
    }
    isFetching = true
    attempt.coordinator.send(fetch, to: route.source) { [self] result in
      guard let answer = try? result.get(), done != nil else {
        return done.take()?(result.error) ?? ()
      }
      isFetching = false
      next = answer.next
      if !answer.records.isEmpty { stage(answer.records) }
      advance()
    }
  }

  private func stage(_ records: [UInt8]) {
    stagingCount += 1
    let coordinator = attempt.coordinator
    let step = Stage(id: attempt.id, number: number, records: records)
    isUploading = coordinator.needsUpload(
      records.count + Stage().packed(as: Stage.kind).count)
    coordinator.send(step, to: route.target) { [self] result in
      if let error = result.error, !planted("ignoresLostPiece") {
        return done.take()?(error) ?? ()
      }
      attempt.note((try? result.get()) ?? 0, in: route.target)
      stagingCount -= 1
      advance()
    }
  }
}
