import CycladesReplication
import CycladesStore

/// A published message. As a notice between nodes it is:
///
/// ```
/// | NoticeKind u8 | channel length u32 LE | channel | payload |
/// ```
struct PublishedMessage {
  /// `channel` or `shardChannel`.
  var kind: Subscriptions.Kind
  var channel: [UInt8]
  var payload: [UInt8]

  init(_ kind: Subscriptions.Kind, channel: [UInt8], payload: [UInt8]) {
    self.kind = kind
    self.channel = channel
    self.payload = payload
  }

  /// The message of a PUBLISH or SPUBLISH request.
  init(_ kind: Subscriptions.Kind, _ arguments: borrowing Arguments) {
    self.init(
      kind, channel: [UInt8](copying: arguments[1]), payload: [UInt8](copying: arguments[2]))
  }

  /// Decodes a notice; `nil` if it is not a well-formed message.
  init?(_ notice: RawSpan) {
    guard let noticeKind = NoticeKind(of: notice),
      noticeKind == .message || noticeKind == .shardMessage,
      let length = notice.littleEndianInteger(at: 1, as: UInt32.self).map(Int.init),
      length <= notice.byteCount - 5
    else { return nil }
    kind = noticeKind == .message ? .channel : .shardChannel
    channel = [UInt8](copying: notice.extracting(5..<5 + length))
    payload = [UInt8](copying: notice.extracting(5 + length..<notice.byteCount))
  }

  var byteCount: Int { 5 + channel.count + payload.count }

  /// The message as a notice.
  var bytes: [UInt8] {
    var bytes = [(kind == .shardChannel ? NoticeKind.shardMessage : .message).rawValue]
    for byte in 0..<4 { bytes.append(UInt8(truncatingIfNeeded: channel.count >> (8 * byte))) }
    return bytes + channel + payload
  }
}
