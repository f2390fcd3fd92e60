/// What a host tells a peer of its cluster's identity: first on each link, and again after each change.
///
/// ```
///   u8 has voted  u16 size  host name  u16 size  founder folders, as text
/// ```
///
/// A later release may append fields.
struct Introduction: Equatable {
  /// Whether the sender has taken part in a group, which binds it to its identity.
  var hasVoted = false
  /// The name in the sender's own peer address; empty for an IP address.
  var hostName = ""
  var founders = FounderFolders()

  var encoded: [UInt8] {
    var output = Reply()
    output.append(UInt8(hasVoted ? 1 : 0))
    output.append(sized: hostName)
    output.append(sized: founders.text)
    return output.bytes
  }
}

extension Introduction {
  init?(decoding body: RawSpan) {
    var input = ByteReader(body)
    guard let flag = input.read(UInt8.self), let name = input.readSizedString(),
      let text = input.readSizedString(), let founders = FounderFolders(text: text[...]),
      founders.entries.count <= FounderFolders.countMax
    else { return nil }
    self.init(hasVoted: flag != 0, hostName: name, founders: founders)
  }
}
