internal import CCycladesWire

// The records of a bundle; `CSources/Wire/include/cyc_bundle.h` has their layout.

extension WireHeader.Kind {
  /// The short messages that one event loop iteration has for a peer.
  package static var bundle: Self { Self(CYC_WIRE_BUNDLE) }

  /// Whether such frames may travel as records of a bundle.
  package var isBundled: Bool { cyc_bundle_admits(rawValue) }
}

extension WireHeader {
  /// The most bytes that `encodeRecord` writes.
  package static var recordByteCountMax: Int { Int(CYC_BUNDLE_HEADER_MAX) }

  /// Writes what precedes the body of a record that is no entry, and returns its size.
  package func encodeRecord(_ target: UnsafeMutableRawPointer) -> Int {
    unsafe withUnsafePointer(to: fields) { unsafe cyc_bundle_encode(target, $0) }
  }

  /// Turns a bundle's header into that of the record at the start of `bytes`. Returns the offset of
  /// its body, or `nil` if it is malformed or truncated.
  package mutating func decodeRecord(_ bytes: RawSpan) -> Int? {
    let offset = unsafe bytes.withUnsafeBytes {
      unsafe cyc_bundle_decode($0.baseAddress, $0.count, &fields)
    }
    return offset == 0 ? nil : offset
  }
}
