extension Reactor {
  /// Lets a C encoder write at most `limit` bytes at the pointer, and queues as many as `body`
  /// returns. `body` is not called if the connection is closed.
  package func writeUnsafe(
    _ connection: ConnectionID, atMost limit: Int, _ body: (UnsafeMutableRawPointer) -> Int
  ) {
    unsafe core.writeUnsafe(connection, atMost: limit, body)
  }
}
