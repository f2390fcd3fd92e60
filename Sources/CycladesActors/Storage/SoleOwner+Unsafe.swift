import Distributed

/// Whether this is the only reference of any kind to an actor. No task can then be running on it, or
/// be about to.
func isSolelyOwned(_ actor: inout some DistributedActor) -> Bool {
  guard isKnownUniquelyReferenced(&actor) else { return false }
  // That ignores weak and unowned references. An object's second word has a flag for the former, and
  // counts the latter from 1. With another layout this is false, which only costs a hop.
  let counts = unsafe Unmanaged.passUnretained(actor).toOpaque().load(
    fromByteOffset: 8, as: UInt64.self)
  return counts & 0x8000_0000_FFFF_FFFE == 2
}

/// A function that is isolated to an actor, for a caller for whom that actor `isSolelyOwned`.
func withoutHop<Actor: DistributedActor, First, Second, Output>(
  _ body: @escaping @Sendable (isolated Actor, First, Second) throws -> Output
) -> @Sendable (Actor, First, Second) throws -> Output {
  unsafe unsafeBitCast(body, to: (@Sendable (Actor, First, Second) throws -> Output).self)
}
