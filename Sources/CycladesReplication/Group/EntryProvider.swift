import CycladesPaxos
import CycladesTransport
import Logging

/// Reads a group's decided entries from the log and sends them to peers that lack them.
///
/// The log bypasses the page cache, so entries come from the disk, and the read is asynchronous. It
/// covers one piece of a segment, starting at the first requested entry. The entries in that piece
/// are sent. They may be few, because other groups' entries lie between them. Further pieces follow
/// while the peer's credit lasts; see `LogFetcher`.
///
/// The segment may be dropped before the read happens, so every frame is verified.
final class EntryProvider: FileCompletion {
  private struct Reading {
    var peer: NodeID
    var from: Slot
    var through: Slot
    var piece: LogPiece
    /// The bytes that the peer still takes.
    var credit: Int
  }

  private let group: UInt32
  private let index: Int
  private unowned let host: any GroupHost
  /// Reads in flight: at most one per peer, which asks again after a timeout.
  private var readings: [UInt64: Reading] = [:]
  /// The credit of the request that the core is handling, in bytes.
  var credit = 0

  private static let creditMax = 16 << 20

  init(group: UInt32, index: Int, host: any GroupHost) {
    self.group = group
    self.index = index
    self.host = host
  }

  /// Sends a peer a prefix of these slots, which must be decided and durable.
  func provide(_ peer: NodeID, from: Slot, through: Slot) {
    guard readings[UInt64(peer.rawValue)] == nil else { return }
    _ = read(for: peer, from: from, through: through, credit: min(credit, Self.creditMax))
  }

  /// Begins to read a piece; false if the log lacks the slot.
  private func read(for peer: NodeID, from: Slot, through: Slot, credit: Int) -> Bool {
    guard let piece = host.log.piece(group: index, from: from, through: through) else {
      return false
    }
    let token = UInt64(peer.rawValue)
    readings[token] = Reading(
      peer: peer, from: from, through: through, piece: piece, credit: credit)
    host.reactor.read(
      piece.byteCount, from: piece.descriptor, at: Int64(piece.offset), completion: self,
      token: token)
    return true
  }

  func completed(_ token: UInt64, result: Int) {
    guard let reading = readings.removeValue(forKey: token) else { return }
    host.logger.warning(
      "cannot read log entries for a peer",
      metadata: ["group": "\(group)", "peer": "\(reading.peer)", "errno": "\(-result)"])
  }

  func completed(_ token: UInt64, bytes: Bytes) {
    guard let reading = readings.removeValue(forKey: token) else { return }
    var found: [Range<Int>] = []
    for frame in reading.piece.frames {
      // A corrupt frame is not sent. The peer asks another node, or the scrubber repairs it.
      guard frame.upperBound <= bytes.byteCount,
        let header = try? WireHeader(
          verifying: bytes.span.extracting(frame), cluster: host.cluster),
        header.group == group, header.slot == reading.from + Slot(found.count)
      else { break }
      found.append(frame)
    }
    let size = found.reduce(0) { $0 + $1.count }
    guard !found.isEmpty,
      var buffer = try? Buffer(
        minimumCapacity: WireHeader.byteCount + size, sparingReserveOf: host.pool)
    else { return }
    buffer.appendZeros(WireHeader.byteCount)
    for frame in found { buffer.append(bytes.span.extracting(frame)) }
    var header = WireHeader(
      kind: .learn, cluster: host.cluster, group: group, sender: host.node, bodyByteCount: size)
    header.slot = reading.from
    header.count = UInt32(found.count)
    if size < reading.credit, found.count == reading.piece.frames.count,
      host.hasProvider(self, of: index),
      read(
        for: reading.peer, from: reading.from + Slot(found.count), through: reading.through,
        credit: reading.credit - size)
    {
      header.flags = Frames.hasSuccessor
    }
    let all = buffer.freeze()
    all.seal(&header)
    host.transfer(all, to: reading.peer)
  }
}
