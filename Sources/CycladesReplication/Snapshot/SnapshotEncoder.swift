import CycladesTransport

/// Encodes a `DetachedSnapshot` on a thread of its own, and hands its parts to a reactor.
///
/// The thread waits until each part is taken, so the disk sets the pace and memory stays bounded.
final class SnapshotEncoder: SnapshotSource {
  private enum Item: Sendable {
    case part([UInt8], taken: ThreadOutcome<Void>)
    case end(ReplicationError?)
  }

  /// Unchecked: used only on the reactor's thread.
  private struct Reference: @unchecked Sendable { weak var encoder: SnapshotEncoder? }

  private var item: Item?
  /// `nil` once cancelled.
  private var onReady: (() -> Void)?

  /// - Parameter onReady: Called on the reactor whenever `isReady` becomes true.
  init(_ source: any DetachedSnapshot, reactor: Reactor, onReady: @escaping () -> Void)
    throws(ReplicationError)
  {
    self.onReady = onReady
    let (mailbox, reference) = (reactor.mailbox, Reference(encoder: self))
    let isStarted = startThread(name: "snapshot") {
      var failure: ReplicationError?
      do {
        // Larger than a reactor's own parts, because each costs two thread hops.
        try source.forEachPart(byteCountTarget: 256 << 10) { part in
          let taken = ThreadOutcome<Void>()
          Self.post(.part(part, taken: taken), to: reference, mailbox)
          try taken.wait()
        }
      } catch {
        failure = error as? ReplicationError ?? ReplicationError(.ioFailed, "\(error)")
      }
      Self.post(.end(failure), to: reference, mailbox)
    }
    if !isStarted { throw ReplicationError(.ioFailed, "cannot start a thread for the snapshot") }
  }

  deinit { Self.refuse(item) }

  private static func post(_ item: Item, to reference: Reference, _ mailbox: Mailbox) {
    mailbox.post { _ in
      guard let encoder = reference.encoder, let onReady = encoder.onReady else {
        return refuse(item)
      }
      encoder.item = item
      onReady()
    } orDropped: {
      refuse(item)
    }
  }

  /// Ends the thread that waits for a part to be taken.
  private static func refuse(_ item: Item?) {
    if case .part(_, let taken) = item { taken.set(.failure(CancellationError())) }
  }

  /// Whether `next` may be called. Throws if the state does not encode.
  var isReady: Bool {
    get throws(ReplicationError) {
      if case .end(let failure?) = item { throw failure }
      return item != nil
    }
  }

  func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    guard case .part(let bytes, let taken) = item.take()! else { return false }
    part.append(contentsOf: bytes)
    taken.set(.success(()))
    return true
  }

  func cancel() {
    onReady = nil
    Self.refuse(item.take())
  }
}
