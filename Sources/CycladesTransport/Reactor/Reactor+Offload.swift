extension Reactor {
  /// Runs slow work on a thread of its own, and then `done` on the reactor, unless that has ended.
  ///
  /// The work runs on the calling thread in a simulation, and if the system refuses a thread.
  package func offload<Value: Sendable>(
    _ name: String, _ work: @escaping @Sendable () -> Value,
    done: @escaping (Value) -> Void = { _ in }
  ) {
    let receiver = Receiver(done)
    let isStarted =
      !isSimulated
      && startThread(name: name) { [mailbox] in
        let value = work()
        mailbox.post { _ in receiver.take()?(value) }
      }
    if isStarted { return }
    let value = work()
    schedule(after: .milliseconds(random() % 20)) { done(value) }
  }
}
