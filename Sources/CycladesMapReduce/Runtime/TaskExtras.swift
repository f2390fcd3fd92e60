internal import CycladesReplication

/// A task's counters and upload, encoded as one list of integers.
///
/// Everything but the numbered counters follows them as further integers. Every build of the job
/// log stores that list as it is, so its replicas agree during an upgrade.
struct TaskExtras {
  var counters: [Int]
  var named: [String: Int] = [:]
  var upload: [String] = []

  func write(_ writer: inout PayloadWriter) {
    var list = counters
    if !named.isEmpty || !upload.isEmpty {
      var tail = PayloadWriter()
      tail.put(named)
      tail.put(upload) { $0.put($1) }
      let bytes = tail.bytes + repeatElement(0, count: 7)
      list += repeatElement(0, count: JobCounter.limit - list.count)
      for index in 0..<bytes.count / 8 {
        list.append(Int(truncatingIfNeeded: bytes.rawSpan.word(at: index * 8)))
      }
    }
    writer.put(list) { $0.put($1) }
  }
}

extension TaskExtras {
  init(_ reader: inout ByteReader) throws {
    let list = try reader.readList { try $0.readInt() }
    self.init(counters: Array(list.prefix(JobCounter.limit)))
    guard list.count > JobCounter.limit else { return }
    var words = PayloadWriter()
    for word in list.dropFirst(JobCounter.limit) { words.put(word) }
    let bytes = words.bytes
    var tail = ByteReader(bytes.rawSpan)
    named = try tail.readCounters()
    upload = try tail.readList { try $0.readString() }
  }
}
