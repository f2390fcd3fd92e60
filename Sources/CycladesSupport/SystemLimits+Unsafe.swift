import Glibc

/// The memory and processors that this process may use, within the limits of its cgroup.
package struct SystemLimits {
  private let root: String

  /// `root` is the folder that has `proc` and `sys`.
  package init(root: String = "") { self.root = root }

  /// The machine's memory in bytes, or the cgroup's limit if that is lower; `nil` if unknown.
  package var memoryBytes: Int? {
    let pages = Int(sysconf(Int32(_SC_PHYS_PAGES)))
    let machine = pages > 0 ? [pages * Int(sysconf(Int32(_SC_PAGESIZE)))] : []
    let limits = folders(of: "memory").flatMap {
      numbers("\($0)/memory.max") + numbers("\($0)/memory.limit_in_bytes")
    }
    return (machine + limits).min()
  }

  /// The processors of the affinity mask, or the cgroup's CPU quota, rounded up, if that is lower.
  package var processorCount: Int {
    var counts = [max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))]
    for line in Self.beginning(of: "\(root)/proc/self/status").split(separator: "\n")
    where line.hasPrefix("Cpus_allowed:") {
      counts.append(
        line.drop { $0 != ":" }.reduce(0) { $0 + ($1.hexDigitValue ?? 0).nonzeroBitCount })
    }
    for folder in folders(of: "cpu") {
      // The quota, then its period. No quota is "max" or -1.
      let quota = ["max", "cfs_quota_us", "cfs_period_us"].flatMap {
        numbers("\(folder)/cpu.\($0)")
      }
      if quota.count == 2, quota[1] > 0 { counts.append((quota[0] + quota[1] - 1) / quota[1]) }
    }
    return counts.filter { $0 > 0 }.min() ?? 1
  }

  /// The cgroup and its ancestors, each of which may have a limit. In cgroups v1 a controller has
  /// its own hierarchy.
  private func folders(of controller: Substring) -> [String] {
    var folders: [String] = []
    for line in Self.beginning(of: "\(root)/proc/self/cgroup").split(separator: "\n") {
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3,
        fields[1].isEmpty || fields[1].split(separator: ",").contains(controller)
      else { continue }
      var folder = "\(root)/sys/fs/cgroup" + (fields[1].isEmpty ? "" : "/\(controller)")
      folders.append(folder)
      for name in fields[2].split(separator: "/") {
        folder += "/\(name)"
        folders.append(folder)
      }
    }
    return folders
  }

  private func numbers(_ path: String) -> [Int] {
    Self.beginning(of: path).split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
  }

  /// The first 4 KiB of a file; empty if it cannot be read.
  package static func beginning(of path: String) -> String {
    let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return "" }
    defer { close(file) }
    var text = [UInt8](repeating: 0, count: 4096)
    let count = unsafe read(file, &text, text.count)
    return String(decoding: text.prefix(max(count, 0)), as: UTF8.self)
  }
}
