internal import CCycladesRuns

/// The verified index and Bloom filter of a run.
final class RunIndex: Sendable {
  private let bytes: [UInt8]
  private let layout: cyc_run_layout

  init?(_ span: RawSpan, of info: RunInfo) {
    var layout = cyc_run_layout()
    bytes = [UInt8](copying: span)
    guard
      unsafe cyc_run_index_open(bytes, bytes.count, UInt64(info.indexOffset), info.salt, &layout)
    else { return nil }
    self.layout = layout
  }

  var blockCount: Int { Int(layout.blocks) }
  var rowCount: Int { Int(layout.rows) }
  var byteCount: Int { bytes.count }

  static let groupEnd = UInt8(CYC_RUN_GROUP_END)

  static func hash(of key: [UInt8]) -> UInt64 { unsafe cyc_run_hash(key, key.count) }

  func mayContain(hash: UInt64) -> Bool {
    var layout = layout
    return blockCount > 0 ? unsafe cyc_run_may_contain(bytes, &layout, hash) : false
  }

  /// The only block that may have a key.
  func block(for key: [UInt8]) -> Int {
    var layout = layout
    return Int(unsafe cyc_run_find_block(bytes, &layout, key, key.count))
  }

  /// - Parameter block: May be `blockCount`, for the end.
  func offset(of block: Int) -> Int {
    precondition((0...blockCount).contains(block))
    return Int(unsafe cyc_run_block_offset(bytes, UInt64(block)))
  }

  /// No key of the block precedes it, and all keys of earlier blocks do.
  func separator(of block: Int) -> [UInt8] {
    let (bytes, layout) = (bytes, layout)
    let bounds = [block, block + 1].map {
      let place = Int(layout.separator_offsets) + 4 * $0
      return Int(layout.separators)
        + Int(bytes.rawSpan.littleEndianInteger(at: place, as: UInt32.self)!)
    }
    return Array(bytes[bounds[0]..<bounds[1]])
  }

  func range(of block: Int) -> Range<Int> { offset(of: block)..<offset(of: block + 1) }
}
