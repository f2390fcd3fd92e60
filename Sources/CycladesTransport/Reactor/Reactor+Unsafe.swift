extension Reactor {
  /// Queues a part of `bytes` by reference, without an object for it.
  package func send(_ connection: ConnectionID, _ bytes: Bytes, _ range: Range<Int>) {
    defer { withExtendedLifetime(bytes) {} }
    core.send(connection, unsafe SliceReference(raw: bytes.cSlice).share(range))
  }

  /// Lets a C encoder write at most `limit` bytes at the pointer, and queues as many as `body`
  /// returns. `body` is not called if the connection is closed.
  package func writeUnsafe(
    _ connection: ConnectionID, atMost limit: Int, _ body: (UnsafeMutableRawPointer) -> Int
  ) {
    unsafe core.writeUnsafe(connection, atMost: limit, body)
  }
}
