internal import CCycladesMethods
import CycladesPaxos

/// Differs between builds of this program.
let programIdentity: UInt64 = {
  var size = 0
  let start = unsafe cyc_program_identity(&size)!
  return WireHeader.checksum(
    ofBody: unsafe RawSpan(_unsafeStart: start, byteCount: size), cluster: 0
  ).low
}()
