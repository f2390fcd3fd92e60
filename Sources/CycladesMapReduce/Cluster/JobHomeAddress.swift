internal import CycladesTransport

/// The address of a job's driver: the process that submitted the job, has its input and receives
/// its output.
struct JobHomeAddress: Hashable, Sendable {
  var address: SocketAddress
  /// Identifies the driver process, since a restarted driver has none of the unfinished parts. It
  /// also names the socket that passes file descriptors to local workers.
  var session: UInt64

  init(address: SocketAddress, session: UInt64) {
    self.address = address
    self.session = session
  }

  init(_ reader: inout PayloadReader) throws {
    address = try reader.address()
    session = try reader.word()
  }

  func write(_ writer: inout PayloadWriter) {
    writer.put(address)
    writer.put(session)
  }
}
