import CycladesActors
import CycladesPaxos
import CycladesReplication
import Glibc

/// Damages the runs of one node, so that other replicas keep a copy.
enum RunDamage {
  static func inject(in folder: String, using random: inout SplitMix) {
    let names = (try? Files.names(in: folder)) ?? []
    let runs = names.filter { $0.hasPrefix("run-") && !$0.hasSuffix(".new") }
    for name in runs where Int.random(in: 0..<3, using: &random) == 0 {
      let path = "\(folder)/\(name)"
      guard let size = try? Files.contents(of: path).count, size > 0,
        let descriptor = try? Files.open(path, O_WRONLY)
      else { continue }
      defer { Files.close(descriptor) }
      switch Int.random(in: 0..<4, using: &random) {
      case 0: try? Files.remove(path)
      case 1: try? Files.write([UInt8](repeating: 0, count: size), to: descriptor, path, at: 0)
      case 2: _ = ftruncate(descriptor, off_t(Int.random(in: 0..<size, using: &random)))
      default:
        // The first rows follow two headers. The parity restores them.
        try? Files.write([0xA5, 0x5A], to: descriptor, path, at: 256 + Int(random.next() % 32))
      }
    }
  }
}

extension RunDamage {
  /// Overwrites more of the first rows of a shard's largest run than its parity repairs.
  static func spoilLargestRun(of shard: Int, in folder: String) throws {
    let runs = try Files.names(in: folder).filter {
      $0.hasPrefix("run-") && !$0.hasSuffix(".new") && Int($0.split(separator: "-")[1]) == shard
    }
    let sizes = try runs.map { try Files.contents(of: "\(folder)/\($0)").count }
    guard let largest = sizes.max().flatMap(sizes.firstIndex) else { return }
    let path = "\(folder)/\(runs[largest])"
    let descriptor = try Files.open(path, O_WRONLY)
    defer { Files.close(descriptor) }
    try Files.write([UInt8](repeating: 0xAA, count: 12 << 10), to: descriptor, path, at: 512)
  }
}

extension ActorOptions {
  /// Every second seed has buffers and a budget so small that a few calls reach the runs.
  func shrinkingMemory(seed: UInt64) -> ActorOptions {
    guard seed % 2 == 1, memoryBytesMax == nil else { return self }
    var options = self
    options.memoryBytesMax = 4096 << (seed / 2 % 3)
    options.sealBytes = sealBytes ?? 128 << (seed / 6 % 4)
    return options
  }
}
