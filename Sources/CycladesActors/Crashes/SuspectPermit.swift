import Synchronization

/// Lets one message at a time run in this process that is suspected of a crash, so that another
/// crash tells the culprit from the bystanders.
final class SuspectPermit {
  private static let isTaken = Atomic(false)

  /// `nil` while another one exists.
  static func take() -> SuspectPermit? {
    isTaken.exchange(true, ordering: .relaxed) ? nil : SuspectPermit()
  }

  private init() {}

  deinit { Self.isTaken.store(false, ordering: .relaxed) }
}
