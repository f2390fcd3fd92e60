internal import CycladesStateMachine

/// Streams large values from one shard to another's workspace. Only a few pieces are in memory.
final class ValueTransfer {
  struct Route {
    var fetch: Fetch
    let source: Int
    let target: Int
    /// Names the staged values in the target.
    let number: UInt32
  }

  /// Gets the result of the step that has failed, or `ok`; `nil` if a shard has not answered.
  typealias Completion = (StepResult?) -> Void

  private let route: Route
  private let attempt: OpenAttempt
  private var done: Completion?
  private var next: Fetch?
  private var isFetching = false
  private var stagingCount = 0
  /// Whether a piece is so large that later ones would overtake it.
  private var isUploading = false

  static let piecesInFlightMax = 8

  init(_ route: Route, _ attempt: OpenAttempt, _ done: @escaping Completion) {
    (self.route, self.attempt, self.done, next) = (route, attempt, done, route.fetch)
    next?.id = attempt.id
  }

  func advance() {
    guard done != nil, !isFetching, stagingCount < (isUploading ? 1 : Self.piecesInFlightMax) else {
      return
    }
    guard let fetch = next else {
      if stagingCount == 0 { done.take()?(StepResult()) }
      return
    }
    isFetching = true
    attempt.coordinator.send(.fetch, fetch, to: route.source, isWrite: false) { [self] _, result in
      guard let result, result.status == .ok, done != nil else { return done.take()?(result) ?? () }
      let request = result.replies
      (isFetching, next) = (false, Fetch(decoding: request.rawSpan))
      if !result.values.isEmpty { stage(result.values) }
      advance()
    }
  }

  private func stage(_ records: [UInt8]) {
    stagingCount += 1
    let coordinator = attempt.coordinator
    let step = Stage(id: attempt.id, number: route.number, records: records)
    isUploading = coordinator.needsUpload(
      records.count + TransactionStep.stage.packed(Stage()).count)
    coordinator.send(.stage, step, to: route.target) { [self] _, result in
      guard result?.status == .ok || coordinator.plantedBug == .ignoresLostPiece else {
        return done.take()?(result) ?? ()
      }
      attempt.note(result?.slot ?? 0, in: route.target)
      stagingCount -= 1
      advance()
    }
  }
}
