public import CycladesStateMachine

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

extension ApplyContext {
  /// Emits an event, which commits with the command, also if `apply` throws afterwards.
  ///
  /// Handlers and streams find it by its type; to rename that, see ``NamedEvent``. Outside of a
  /// replica's `apply`, this and the calls for timers do nothing.
  public func emit<Event: Codable & Sendable>(_ event: Event) {
    guard let effects = Effects.current else { return }
    do {
      let codec = StateCodec<Event>.codable()
      let bytes = try refusesLossyValues ? codec.encodeFaithfully(event) : codec.encode(event)
      effects.emit(bytes, as: Event.self)
    } catch {
      effects.failure = "the event \(Event.self) cannot be encoded: \(error)"
    }
  }

  /// Sets a timer that applies a command of this state once, and discards its result.
  ///
  /// It replaces the timer of the same name. It counts in log time, and at least one millisecond.
  public func schedule(_ command: some Sendable, after delay: Duration, name: String) {
    Effects.current?.schedule(command, name: name, at: time + max(1, delay.logMilliseconds), self)
  }

  /// Removes a timer, unless it has fired.
  public func cancelTimer(_ name: String) { Effects.current?.cancelTimer(name) }
}

// The context is a plain value on the hot path of every machine, so it holds no reference.
extension Effects {
  private static let threadKey: pthread_key_t = {
    var key = pthread_key_t()
    precondition(unsafe pthread_key_create(&key, nil) == 0, "no thread-specific key is left")
    return key
  }()

  /// Those of the machine whose command this thread is applying.
  package static var current: Effects? {
    unsafe pthread_getspecific(threadKey).map {
      unsafe Unmanaged.fromOpaque($0).takeUnretainedValue()
    }
  }

  /// Makes these the current ones. The caller must retain them until `endRecording`.
  @inline(__always) func beginRecording() {
    unsafe pthread_setspecific(Self.threadKey, Unmanaged.passUnretained(self).toOpaque())
  }

  @inline(__always) func endRecording() { pthread_setspecific(Self.threadKey, nil) }
}
