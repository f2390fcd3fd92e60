/// Calls and their bytes. Small ones are copied into one buffer while the caller has them cached.
struct CallList {
  private var calls: [(call: ReplicaCall, byteCount: Int)] = []
  private var small = Reply()
  private var large: [[UInt8]] = []

  static let smallBytesMax = 1024

  var count: Int { calls.count }

  /// - Parameter copy: The same bytes, if there are more than `smallBytesMax`.
  mutating func append(_ call: ReplicaCall, _ bytes: RawSpan, _ copy: [UInt8]?) {
    calls.append((call, bytes.byteCount))
    if let copy { large.append(copy) } else if !bytes.isEmpty { small.append(bytes) }
  }

  /// Passes each call with its bytes to `body`, in order.
  func forEach(_ body: (ReplicaCall, RawSpan) -> Void) {
    let copied = small.bytes
    var (offset, kept) = (0, large.makeIterator())
    for (call, byteCount) in calls {
      if byteCount > Self.smallBytesMax, let bytes = kept.next() {
        body(call, bytes.rawSpan)
      } else {
        body(call, copied.rawSpan.extracting(offset..<offset + byteCount))
        offset += byteCount
      }
    }
  }

  mutating func removeAll() {
    calls.removeAll(keepingCapacity: true)
    small.removeAll()
    large.removeAll()
  }
}
