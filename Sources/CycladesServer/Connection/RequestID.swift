import CycladesReplication
import CycladesTransport

/// Identifies the command of a connection, and the part of it, that a shard's reply belongs to.
///
/// It travels through the replication layer as a `RequestContext`: the connection in `a`, the
/// sequence in the upper 48 bits of `b`, and the part in the lower 16. At a million commands a
/// second the sequences last almost nine years, and there are fewer shards than part numbers.
struct RequestID {
  var sequence: UInt64
  var part = 0

  init(sequence: UInt64, part: Int = 0) {
    self.sequence = sequence
    self.part = part
  }

  init(_ context: RequestContext) {
    sequence = context.b >> 16
    part = Int(context.b & 0xffff)
  }

  func context(of connection: ConnectionID) -> RequestContext {
    RequestContext(a: connection.rawValue, b: sequence << 16 | UInt64(part))
  }
}
