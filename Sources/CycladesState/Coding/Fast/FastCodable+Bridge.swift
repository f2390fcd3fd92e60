// The `Codable` conformance of a type that exists only in the binary format.
extension FastCodable {
  package func encodeFast(to encoder: any Encoder) throws {
    guard let target = encoder as? NodeEncoder else { throw FastDecoder.mismatch }
    try FastEncoder.lend { output in
      try fastEncode(to: &output)
      try output.withBytes { try target.coder.value.set(target.node, toEncoded: $0) }
    }
  }

  package static func fastDecoded(from decoder: any Decoder) throws -> Self {
    guard let source = decoder as? NodeDecoder else { throw FastDecoder.mismatch }
    let tree = source.coder.value.tree
    tree.nodes[source.node].isConsumed = true
    return try tree.input.withBytes {
      try FastDecoder.reading($0.extracting(droppingFirst: tree.nodes[source.node].start)) {
        try Self(fastDecoding: &$0)
      }
    }
  }
}
