internal import CycladesReplication
internal import CycladesTransport

/// The address of a job's driver: the process that submitted the job, has its input and receives
/// its output.
struct DriverAddress: Hashable, Sendable {
  var address: SocketAddress
  /// Identifies the driver process, since a restarted driver has none of the unfinished parts. It
  /// also names the socket that passes file descriptors to local workers.
  var session: UInt64

  init(address: SocketAddress, session: UInt64) {
    self.address = address
    self.session = session
  }

  init(_ reader: inout ByteReader) throws {
    address = try reader.readAddress()
    session = try reader.readUInt64()
  }

  func write(_ writer: inout PayloadWriter) {
    writer.put(address)
    writer.put(session)
  }
}
