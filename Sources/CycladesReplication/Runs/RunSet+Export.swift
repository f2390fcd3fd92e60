// All runs as one, outside a data folder: the bytes of their merge, followed by its `RunInfo`.
extension RunSet {
  /// Passes nothing for an empty set. It blocks.
  package func export(fold: @escaping RunFold, _ body: ([UInt8]) throws -> Void) throws {
    if all.isEmpty { return }
    let merge = RunMerge(all, fold: fold)
    try merge.forEachPart(byteCountTarget: RunFormat.partBytes, body)
    var trailer = Reply()
    merge.run!.info.append(to: &trailer)
    try body(trailer.bytes)
  }

  /// Keeps the run in memory. `nil` if the bytes are malformed.
  package init?(exported bytes: [UInt8]) {
    self.init()
    if bytes.isEmpty { return }
    let end = bytes.count - RunInfo.encodedByteCount
    guard end > 0 else { return nil }
    var input = ByteReader(bytes.rawSpan, at: end)
    guard let info = RunInfo(from: &input), info.byteCount == end,
      let index = RunIndex(bytes.rawSpan.extracting(info.indexOffset..<end), of: info)
    else { return nil }
    self.init([Run(info, index: index, image: bytes)])
  }
}
