/// A client's operation on one key.
public enum Action: Hashable, Sendable {
  /// Returns the value.
  case read
  /// Sets the value.
  case write(Int)
  /// Sets the value to `new` if it is `expected`, and returns the value that was found.
  case compareAndSet(expected: Int, new: Int)
}
