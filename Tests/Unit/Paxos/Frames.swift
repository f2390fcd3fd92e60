import CycladesPaxos

// Arrays as frames.

extension WireHeader {
  init(verifying bytes: [UInt8], cluster: UInt64) throws(Fault) {
    try self.init(verifying: RawSpan(_elements: bytes.span), cluster: cluster)
  }

  init(verifyingHeaderOf bytes: [UInt8], cluster: UInt64) throws(Fault) {
    try self.init(verifyingHeaderOf: RawSpan(_elements: bytes.span), cluster: cluster)
  }

  static func checksum(ofBody body: [UInt8], cluster: UInt64) -> Checksum {
    checksum(ofBody: RawSpan(_elements: body.span), cluster: cluster)
  }

  mutating func seal(_ frame: inout [UInt8]) {
    var elements = frame.mutableSpan
    var bytes = MutableRawSpan(_elements: &elements)
    seal(&bytes)
  }
}
