import CycladesReplication
import CycladesTransport
import Glibc

/// A temporary folder that goes with this object, or when the process exits.
package final class TemporaryCopy: Sendable {
  private let staging: StagingFolder

  /// Swift never releases the variables of a `main.swift`.
  private static let living: Lock<[String: StagingFolder]> = {
    atexit { for folder in TemporaryCopy.living.withLock({ $0.values }) { folder.remove() } }
    return Lock([:])
  }()

  /// It does not exist yet.
  package var path: String { staging.path + "/copy" }

  package init() throws(ReplicationError) {
    do { staging = try StagingFolder() } catch {
      throw error as? ReplicationError ?? ReplicationError(.ioFailed, "\(error)")
    }
    Self.living.withLock { [staging] in $0[staging.path] = staging }
  }

  deinit {
    staging.remove()
    Self.living.withLock { [staging] in $0[staging.path] = nil }
  }
}
