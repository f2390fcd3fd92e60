import CycladesActors
import CycladesPaxos
import CycladesReplication
import CycladesTransport

// Small disks and slow links, which a workload asks for.
extension SimulatedNodes {
  /// A simulated log writes zeros far beyond the end of its small segments.
  private static let segmentBytesMax = 96 << 10

  struct SmallDisk {
    var byteCount: Int
    var measured = (freeBytes: -1, at: Duration.zero)
  }

  /// The world counts allocations, but sees no deletion. So a disk that is getting full is measured after
  /// each allocation.
  func measureDisks() {
    for (id, disk) in disks {
      let free = world.freeBytes[id.host] ?? 0
      guard
        free != disk.measured.freeBytes && free <= disk.byteCount / 3
          || elapsed > disk.measured.at + .milliseconds(50)
      else { continue }
      let path = "\(folder)/\(id)"
      let used = ((try? Files.names(in: path)) ?? []).reduce(ballastByteCount(of: id)) {
        sum, name in
        let size = (try? Files.size(of: "\(path)/\(name)")) ?? 0
        return sum + (name.hasPrefix("run-") ? size : min(size, Self.segmentBytesMax))
      }
      world.freeBytes[id.host] = max(0, disk.byteCount - used)
      disks[id]?.measured = (max(0, disk.byteCount - used), elapsed)
    }
  }

  func limitLinks(bytesPerSecond: Int?) {
    for from in 0..<world.hostCount {
      for to in 0..<world.hostCount where to != from {
        world.limit(from: from, to: to, bytesPerSecond: bytesPerSecond)
      }
    }
  }
}
