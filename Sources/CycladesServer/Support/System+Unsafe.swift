import Glibc

/// The time of day, in microseconds since 1970.
func microsecondsSinceEpoch() -> Int {
  var now = timespec()
  unsafe clock_gettime(CLOCK_REALTIME, &now)
  return now.tv_sec * 1_000_000 + now.tv_nsec / 1000
}

/// The user and system CPU time of this process, in microseconds.
func processorTime() -> (own: Int, system: Int) {
  var usage = rusage()
  unsafe getrusage(Int32(RUSAGE_SELF.rawValue), &usage)
  func microseconds(_ time: timeval) -> Int { time.tv_sec * 1_000_000 + time.tv_usec }
  return (microseconds(usage.ru_utime), microseconds(usage.ru_stime))
}

/// The resident set size of this process in bytes; 0 if unknown.
func residentBytes() -> Int {
  // Pages: size, resident, shared, ...
  let fields = beginning(of: "/proc/self/statm").split(separator: " ")
  guard fields.count > 1, let pages = Int(fields[1]) else { return 0 }
  return pages * Int(sysconf(Int32(_SC_PAGESIZE)))
}

/// Returns the allocator's free pages to the system.
func releaseFreeMemory() {
  // The Glibc module does not declare it.
  guard let symbol = unsafe dlsym(nil, "malloc_trim") else { return }
  _ = unsafe unsafeBitCast(symbol, to: (@convention(c) (Int) -> Int32).self)(0)
}

/// The memory available to this process in bytes: the machine's, or its cgroup's limit if that is
/// lower; `nil` if unknown.
func memoryBytes() -> Int? {
  let pages = Int(sysconf(Int32(_SC_PHYS_PAGES)))
  var sizes = pages > 0 ? [pages * Int(sysconf(Int32(_SC_PAGESIZE)))] : []
  // The cgroup and each ancestor may have a limit. In cgroups v1 memory has its own hierarchy.
  for line in beginning(of: "/proc/self/cgroup").split(separator: "\n") {
    let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
    guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { continue }
    let isOld = !fields[1].isEmpty
    var folders = fields[2].split(separator: "/")
    while true {
      let folder = (["/sys/fs/cgroup"] + (isOld ? ["memory"] : []) + folders).joined(separator: "/")
      let text = beginning(of: folder + (isOld ? "/memory.limit_in_bytes" : "/memory.max"))
      if let size = Int(text.prefix { $0.isNumber }) { sizes.append(size) }
      if folders.popLast() == nil { break }
    }
  }
  return sizes.min()
}

/// The first 4 KiB of a file; empty if it cannot be read.
private func beginning(of path: String) -> String {
  let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
  guard file >= 0 else { return "" }
  defer { close(file) }
  var text = [UInt8](repeating: 0, count: 4096)
  let count = unsafe read(file, &text, text.count)
  return String(decoding: text.prefix(max(count, 0)), as: UTF8.self)
}
