internal import CCycladesRows

extension RawSpan {
  /// What stands between the quotes of this text in JSON; `nil` if that is the text itself. For rows of
  /// data, which `JSON.encode` is too slow for.
  package func escapedForJSON(isShort: Bool = false) -> [UInt8]? {
    unsafe withUnsafeBytes { text in
      guard unsafe text.contains(where: { $0 < .space || $0 == .quote || $0 == UInt8(ascii: "\\") })
      else { return nil }
      return unsafe [UInt8](unsafeUninitializedCapacity: 6 * text.count) { room, count in
        let bytes = unsafe text.baseAddress!.assumingMemoryBound(to: UInt8.self)
        count =
          unsafe cyc_json_escape(room.baseAddress, bytes, text.count, isShort) - room.baseAddress!
      }
    }
  }
}
