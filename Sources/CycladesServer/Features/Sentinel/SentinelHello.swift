import CycladesPaxos
import CycladesReplication

/// The notice that nodes gossip as sentinels:
///
/// ```
/// | kind u8 | port u16 | flags u8 | epoch u64 | time u64 | master u32 | count u8 | suspect u32 ... |
/// ```
///
/// The port is 0 if the node has no sentinel port, and the epoch if it knows no master.
struct SentinelHello: Equatable {
  var port: UInt16?
  var vote: MasterElection.Vote

  var bytes: [UInt8] {
    var notice = Reply()
    notice.append(NoticeKind.sentinel.rawValue)
    notice.append(littleEndian: port ?? 0)
    notice.append(UInt8((vote.isStopping ? 1 : 0) | (vote.hasQuorum ? 2 : 0)))
    notice.append(littleEndian: vote.term?.epoch ?? 0)
    notice.append(littleEndian: vote.term?.time ?? 0)
    notice.append(littleEndian: vote.term?.master.rawValue ?? 0)
    let suspects = vote.suspects.prefix(255)
    notice.append(UInt8(suspects.count))
    for node in suspects { notice.append(littleEndian: node.rawValue) }
    return notice.bytes
  }
}

extension SentinelHello {
  /// Decodes a notice; `nil` if it is malformed.
  init?(_ notice: RawSpan) {
    var reader = ByteReader(notice, at: 1)
    guard let port = reader.read(UInt16.self), let flags = reader.read(UInt8.self),
      let epoch = reader.read(UInt64.self), let time = reader.read(UInt64.self),
      let master = reader.read(UInt32.self), let count = reader.read(UInt8.self), epoch < .max
    else { return nil }
    var vote = MasterElection.Vote(isStopping: flags & 1 != 0, hasQuorum: flags & 2 != 0)
    if epoch > 0 {
      vote.term = MasterElection.Term(epoch: epoch, time: time, master: NodeID(rawValue: master))
    }
    for _ in 0..<count {
      guard let node = reader.read(UInt32.self) else { return nil }
      vote.suspects.append(NodeID(rawValue: node))
    }
    self.init(port: port == 0 ? nil : port, vote: vote)
  }
}
