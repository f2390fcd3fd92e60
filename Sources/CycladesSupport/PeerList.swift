package import CycladesPaxos
package import CycladesTransport

/// Nodes and their peer addresses, as in `1=HOST:PORT,2=HOST:PORT`.
package struct PeerList {
  package private(set) var texts: [NodeID: String] = [:]

  package init(parsing text: String) throws(TransportError) {
    for item in text.split(separator: ",", omittingEmptySubsequences: false) {
      let sides = item.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        .map(Self.trimmed)
      guard sides.count == 2, let number = UInt32(sides[0]) else {
        throw TransportError(.addressMalformed, "--peers: '\(item)' is not valid. Use ID=HOST:PORT")
      }
      guard texts.updateValue(String(sides[1]), forKey: NodeID(rawValue: number)) == nil else {
        throw TransportError(.addressMalformed, "--peers: node \(number) is listed twice")
      }
    }
  }

  private static func trimmed(_ text: Substring) -> Substring {
    var text = text.drop(while: \.isWhitespace)
    while text.last?.isWhitespace == true { text.removeLast() }
    return text
  }

  /// The addresses of all nodes.
  package func addresses() throws(TransportError) -> [NodeID: SocketAddress] {
    try addresses(needed: Set(texts.keys))
  }

  /// The addresses of all nodes whose names resolve; those in `needed` must resolve.
  package func addresses(needed: Set<NodeID>) throws(TransportError) -> [NodeID: SocketAddress] {
    var addresses: [NodeID: SocketAddress] = [:]
    for (node, text) in texts {
      do throws(TransportError) {
        addresses[node] = try SocketAddress(parsing: text)
      } catch {
        if error.code == .addressUnresolved, !needed.contains(node) { continue }
        throw TransportError(.addressMalformed, "--peers: \(error)")
      }
    }
    return addresses
  }
}
