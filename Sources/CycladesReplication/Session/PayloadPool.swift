import CycladesPaxos
import CycladesTransport

/// Reuses the objects through which the Paxos core refers to entries, for all groups of a host.
final class PayloadPool {
  private let spares = Guarded([EntryPayload]())

  private static let sparesMax = 1024

  /// A payload of one or more requests.
  func make(_ content: EntryPayload.Content) -> EntryPayload {
    guard let spare = spares.value.popLast() else { return EntryPayload(content) }
    spare.reuse(for: content)
    return spare
  }

  /// The payload of a verified frame; `nil` if its body does not match its flags.
  func make(_ frame: ByteSlice, _ header: WireHeader) -> EntryPayload? {
    guard header.flags == 0, header.count > 0 else { return EntryPayload(frame, header) }
    return make(EntryPayload.Content(frame, header))
  }

  /// Keeps a payload for reuse, unless something else still refers to it.
  func recycle(_ payload: inout EntryPayload) {
    guard isKnownUniquelyReferenced(&payload), payload.hasRequests,
      spares.value.count < Self.sparesMax
    else { return }
    payload.clear()
    spares.value.append(payload)
  }
}
