internal import CCycladesTable

/// Returns the free pages of the calling thread's heap to the system, a millisecond at a time.
@safe package final class TrimPass {
  private var trim = unsafe cyc_trim_begin()

  package init() {}

  deinit { unsafe cyc_trim_end(&trim) }

  /// Returns true while steps remain.
  package func step() -> Bool { unsafe cyc_trim_step(&trim) }
}
