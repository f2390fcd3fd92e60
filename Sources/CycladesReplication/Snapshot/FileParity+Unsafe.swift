import CCycladesWire
import CycladesPaxos
import Glibc

/// Parity that repairs bit rot in a write-once file. `cyc_block.h` shows the trailer's layout.
struct FileParity {
  /// The length of the content so far, and its incomplete last block.
  private var length = 0
  private var open: [UInt8] = []
  private var parity: [UInt8] = []
  private var checksums: [UInt64] = []

  private static let blockBytes = Int(CYC_BLOCK_SIZE)
  private static let columnCount = Int(CYC_BLOCK_COLUMNS)
  private static let stretchBlocks = Int(CYC_BLOCK_STRETCH)

  init() { open.reserveCapacity(Self.blockBytes) }

  /// The offset of a block's parity within the parity area.
  private static func column(of block: Int) -> Int {
    (block / stretchBlocks * columnCount + block % columnCount) * blockBytes
  }

  /// Adds the next bytes of the content.
  mutating func add(_ bytes: RawSpan) {
    length += bytes.byteCount
    unsafe bytes.withUnsafeBytes { bytes in
      var rest = unsafe bytes[...]
      while unsafe !rest.isEmpty {
        let piece = unsafe UnsafeRawBufferPointer(
          rebasing: rest.prefix(Self.blockBytes - open.count))
        unsafe open.append(contentsOf: piece)
        unsafe rest = rest.dropFirst(piece.count)
        if open.count == Self.blockBytes { close() }
      }
    }
  }

  private mutating func close() {
    let block = checksums.count
    let column = Self.column(of: block)
    let missing = column + open.count - parity.count
    if missing > 0 { parity += [UInt8](repeating: 0, count: missing) }
    checksums.append(
      unsafe cyc_block_checksum(open, open.count, UInt64(block)))
    unsafe parity.withUnsafeMutableBytes {
      unsafe cyc_block_add($0.baseAddress! + column, open, open.count)
    }
    open.removeAll(keepingCapacity: true)
  }

  /// The padding that completes the content's last block.
  private var paddingBytes: Int { LogEncoding.align(length, Self.blockBytes) - length }

  /// The trailer to write after the content, once all of it has been added.
  mutating func finish() -> [UInt8] {
    let padding = [UInt8](repeating: 0, count: paddingBytes)
    add(padding.rawSpan)
    return padding + parity + Self.end(checksums, length)
  }

  /// Rewrites the parity of a file whose content was verified and added, if it is damaged, missing
  /// or in the layout of the first release. No block with content is written.
  ///
  /// - Returns: Whether it was damaged.
  mutating func renew(_ path: String, in folder: String) throws(ReplicationError) -> Bool {
    let descriptor = try Files.open(path, O_RDWR)
    defer { Files.close(descriptor) }
    let (size, unpadded) = (try Files.size(descriptor, path), length)
    guard size >= length + paddingBytes else {
      try Files.replaceTail(of: path, in: folder, from: unpadded, with: finish())
      return false
    }
    // Whatever follows the content in its last block serves as padding.
    let padding = try Files.read(descriptor, path, at: length, count: paddingBytes)
    add(padding.rawSpan)
    let expected = finish()
    let isSameSize = size == length + expected.count
    let stored = try Files.salvage(descriptor, path, at: length, count: expected.count)
    if isSameSize, stored == expected { return false }
    let recorded = try Self.storedLength(descriptor, path, size)
    let isEarlierLayout = unpadded < length && recorded == UInt64(unpadded)
    try Files.repair(descriptor, path, with: expected, at: length)
    try Files.truncate(descriptor, path, to: length + expected.count)
    try Files.sync(descriptor, path)
    return isSameSize && !isEarlierLayout
  }

  /// The length of the content according to the trailer.
  private static func storedLength(
    _ descriptor: Int32, _ path: String, _ size: Int
  ) throws(ReplicationError) -> UInt64? {
    let tail = try Files.salvage(descriptor, path, at: max(0, size - 16), count: 8)
    var reader = ByteReader(tail.rawSpan)
    return reader.read(UInt64.self)
  }

  private static func end(_ checksums: [UInt64], _ length: Int) -> [UInt8] {
    var end = Reply()
    for checksum in checksums + [UInt64(length)] { end.append(littleEndian: checksum) }
    end.append(littleEndian: WireHeader.checksum(ofBody: end.bytes.rawSpan, cluster: 0).low)
    return end.bytes
  }

  /// Repairs a file in place; false if it was intact or is beyond repair.
  static func repair(_ path: String) throws(ReplicationError) -> Bool {
    let descriptor = try Files.open(path, O_RDWR)
    defer { Files.close(descriptor) }
    let size = try Files.size(descriptor, path)
    guard let recorded = try storedLength(descriptor, path, size), recorded > 0, recorded < size
    else {
      return false
    }
    let length = Int(recorded)
    let blocks = (length + blockBytes - 1) / blockBytes
    // The first release did not pad the content to whole blocks.
    let parityStart = LogEncoding.align(length, 512)
    let endBytes = (blocks + 2) * 8
    guard size - endBytes > parityStart else { return false }
    let end = try Files.salvage(descriptor, path, at: size - endBytes, count: endBytes)
    var checksums: [UInt64] = []
    var reader = ByteReader(end.rawSpan)
    while checksums.count < blocks, let checksum = reader.read(UInt64.self) {
      checksums.append(checksum)
    }
    guard end == Self.end(checksums, length) else { return false }
    let parity = try Files.salvage(
      descriptor, path, at: parityStart, count: size - endBytes - parityStart)
    var isRepaired = false
    for first in stride(from: 0, to: blocks, by: stretchBlocks) {
      let start = first * blockBytes
      let content = try Files.salvage(
        descriptor, path, at: start, count: min(stretchBlocks * blockBytes, length - start))
      guard let repaired = reconstruct(content, first, parity, checksums) else { return false }
      for (block, bytes) in repaired {
        try Files.repair(descriptor, path, with: bytes, at: block * blockBytes)
        isRepaired = true
      }
    }
    if isRepaired { try Files.sync(descriptor, path) }
    return isRepaired
  }

  /// Reconstructs the damaged blocks of a stretch; `nil` if there are too many.
  private static func reconstruct(
    _ content: [UInt8], _ first: Int, _ parity: [UInt8], _ checksums: [UInt64]
  ) -> [(block: Int, bytes: [UInt8])]? {
    var repaired: [(Int, [UInt8])] = []
    for column in 0..<columnCount where first + column < checksums.count {
      let start = Self.column(of: first + column)
      guard start < parity.count else { return nil }
      // The column's syndrome: all zeros if it is intact.
      var sum = Array(parity[start..<min(start + blockBytes, parity.count)])
      sum += [UInt8](repeating: 0, count: blockBytes - sum.count)
      var damaged: [(block: Int, bytes: [UInt8])] = []
      let end = first + (content.count + blockBytes - 1) / blockBytes
      for block in stride(from: first + column, to: end, by: columnCount) {
        let offset = (block - first) * blockBytes
        let bytes = Array(content[offset..<min(offset + blockBytes, content.count)])
        unsafe cyc_block_add(&sum, bytes, bytes.count)
        if unsafe cyc_block_checksum(bytes, bytes.count, UInt64(block)) != checksums[block] {
          damaged.append((block, bytes))
        }
      }
      guard damaged.count < 2 else { return nil }
      guard let block = damaged.first?.block, var bytes = damaged.first?.bytes else { continue }
      unsafe cyc_block_add(&bytes, sum, bytes.count)
      guard unsafe cyc_block_checksum(bytes, bytes.count, UInt64(block)) == checksums[block]
      else { return nil }
      repaired.append((block, bytes))
    }
    return repaired
  }
}
