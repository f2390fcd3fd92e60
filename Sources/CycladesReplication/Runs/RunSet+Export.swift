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
}
