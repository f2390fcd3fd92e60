import CycladesPaxos
import CycladesTransport

/// Collects the records of a bundle: the one frame with a peer's short messages of an event loop
/// iteration, for all groups. `CSources/Wire/include/cyc_bundle.h` has the layout.
struct BundleWriter {
  /// Only grows, so that appending initialises nothing.
  private var storage: [UInt8] = []
  private var byteCount = 0

  /// A larger frame travels by itself, and is not copied.
  static let frameBytesMax = 2048
  /// With its header and one more record, a bundle fits into the pool's smallest block.
  private static let fullBytes = 13 << 10

  static func admits(_ header: WireHeader) -> Bool {
    header.frameByteCount <= frameBytesMax && header.kind.isBundled
  }

  var isEmpty: Bool { byteCount == 0 }
  var isFull: Bool { byteCount >= Self.fullBytes }

  mutating func append(_ header: WireHeader, _ body: RawSpan) {
    precondition(header.bodyByteCount == body.byteCount)
    unsafe append(body) { unsafe header.encodeRecord($0) }
  }

  /// Appends an entry's sealed frame.
  mutating func append(entry frame: RawSpan) {
    unsafe append(frame) { target in
      unsafe target.storeBytes(of: WireHeader.Kind.accept.rawValue, as: UInt8.self)
      return 1
    }
  }

  private mutating func append(_ bytes: RawSpan, after encode: (UnsafeMutableRawPointer) -> Int) {
    let start = byteCount
    let missing = start + WireHeader.recordByteCountMax + bytes.byteCount - storage.count
    if missing > 0 { storage.append(contentsOf: repeatElement(0, count: missing)) }
    byteCount = unsafe storage.withUnsafeMutableBytes { storage in
      let offset = unsafe start + encode(storage.baseAddress! + start)
      unsafe bytes.withUnsafeBytes { bytes in
        guard let source = bytes.baseAddress else { return }
        unsafe (storage.baseAddress! + offset).copyMemory(from: source, byteCount: bytes.count)
      }
      return offset + bytes.byteCount
    }
  }

  /// Passes the records to `body`, and begins the next bundle.
  mutating func drain(_ body: (RawSpan) -> Void) {
    let count = exchange(&byteCount, with: 0)
    let records = storage
    body(records.rawSpan.extracting(0..<count))
  }
}
