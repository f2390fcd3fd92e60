import CycladesTransport

/// Parses the address given for `--option`.
func parsed(_ text: String, _ option: String) throws -> SocketAddress {
  do {
    return try SocketAddress(parsing: text)
  } catch {
    throw CommandFailure("--\(option): \(error)")
  }
}
