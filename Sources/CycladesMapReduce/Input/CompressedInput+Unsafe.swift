/// The input buffer of a decompressor.
struct CompressedInput {
  let file: any InputStream
  let path: String
  var bytes = [UInt8](repeating: 0, count: 256 << 10)
  var next = 0
  var filled = 0
  private var offset = 0

  init(_ path: String, _ file: any InputStream) {
    self.file = file
    self.path = path
  }

  /// Refills the buffer if it is empty. Returns false at the end of the file.
  mutating func fill() throws -> Bool {
    if next < filled { return true }
    let position = offset
    // Nothing changes when this throws.
    let count = try unsafe bytes.withUnsafeMutableBytes {
      unsafe try file.read(into: $0.baseAddress.unsafelyUnwrapped, count: $0.count, at: position)
    }
    next = 0
    filled = count
    offset += count
    return count > 0
  }

  /// Skips zero bytes. Returns false if that empties the buffer.
  mutating func skipZeros() -> Bool {
    while next < filled && bytes[next] == 0 { next += 1 }
    return next < filled
  }

  func corrupt(_ reason: String) -> MapReduceError {
    MapReduceError(
      .input, "input '\(path)' is corrupt before byte \(offset - filled + next): \(reason)")
  }
}
