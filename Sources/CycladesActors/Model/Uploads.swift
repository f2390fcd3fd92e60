import CycladesState

// An actor is restored by uploading its state beside the actors of its shard. The commit of the last
// part replaces the actor's state with it.

extension Optional<ActorStates> {
  /// Adds a part of a `StateUpload`. After the last one, it removes the state and returns it.
  mutating func addUpload(part: RawSpan, isLast: Bool, _ context: ApplyContext) throws
    -> StoredState?
  {
    var input = ByteReader(part)
    let name = try input.fields(2)
    let upload = ActorAddress(name: name)
    let timer = "upload \(upload.key)"
    var state = self?.state(of: name) ?? StoredState()
    dropUpload(upload)
    if input.isAtEnd, state.collections.isEmpty { throw ActorShard.Stale() }
    try StateUpload.apply(&input, to: &state)
    if isLast {
      context.cancelTimer(timer)
      return state
    }
    if self == nil { self = ActorStates() }
    self?.set(state, of: name)
    context.schedule(ActorCommand(.dropUpload(upload)), after: StateUpload.lifetime, name: timer)
    return nil
  }

  mutating func dropUpload(_ upload: ActorAddress) {
    let name = Reply.bytes(upload.append)
    self?.remove(name.rawSpan)
    if self?.count == 0 { self = nil }
  }
}
