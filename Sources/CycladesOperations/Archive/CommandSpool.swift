import CycladesReplication
import CycladesState
import Glibc

/// Sorts the commands of a chain by shard, through a file without a name. Every method blocks.
final class CommandSpool {
  private struct Block {
    let after: UInt64
    let bytes: Range<Int>
  }

  private let path: String
  private let descriptor: Int32
  /// By shard: what the file has, and what follows that.
  private var blocks: [[Block]]
  private var buffers: [ArchivedCommands]
  private var fileByteCount = 0

  private static let bufferedBytesMax = 16 << 20

  init(after counts: [UInt64], at path: String) throws {
    self.path = path
    blocks = counts.map { _ in [] }
    buffers = counts.map { ArchivedCommands(after: $0) }
    descriptor = try Files.open(path, O_RDWR | O_CREAT | O_TRUNC)
    try Files.remove(path)
  }

  deinit { Files.close(descriptor) }

  func add(_ commands: [Int: ArchivedCommands]) throws {
    for (shard, later) in commands { buffers[shard].append(later) }
    guard buffers.reduce(0, { $0 + $1.bytes.count }) > Self.bufferedBytesMax else { return }
    for (shard, buffer) in buffers.enumerated() where !buffer.bytes.isEmpty {
      try Files.write(buffer.bytes, to: descriptor, path, at: fileByteCount)
      blocks[shard].append(
        Block(after: buffer.after, bytes: fileByteCount..<fileByteCount + buffer.bytes.count))
      fileByteCount += buffer.bytes.count
      buffers[shard] = ArchivedCommands(after: buffer.through)
    }
  }

  /// See `ArchivedCommands.forEach`.
  func forEach(of shard: Int, _ body: (_ count: UInt64, _ time: UInt64, RawSpan) throws -> Void)
    throws
  {
    for block in blocks[shard] {
      let bytes = try Files.read(
        descriptor, path, at: block.bytes.lowerBound, count: block.bytes.count)
      try ArchivedCommands(after: block.after, bytes: bytes).forEach(body)
    }
    try buffers[shard].forEach(body)
  }
}
