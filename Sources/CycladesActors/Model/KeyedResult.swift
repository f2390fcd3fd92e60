import CycladesState

/// What a shard keeps under an idempotency key.
///
/// ```
///   0xFD  u64 digest of the arguments  result  |  0xFC  |  result, before cluster version 9
/// ```
struct KeyedResult {
  /// An encoded `CallResult`; `nil` once it is erased.
  let result: SmallBytes?
  private let digest: UInt64?

  private static let digestTag: UInt8 = 0xFD
  private static let erasedTag: UInt8 = 0xFC
  static let erased = SmallBytes([erasedTag])

  static func encode(_ result: RawSpan, digest: UInt64?) -> SmallBytes {
    guard let digest else { return SmallBytes(copying: result) }
    return SmallBytes(
      Reply.bytes {
        $0.append(digestTag)
        $0.append(littleEndian: digest)
        $0.append(result)
      })
  }

  init(_ stored: SmallBytes) {
    let tag = stored.withBytes { $0.littleEndianInteger(as: UInt8.self) }
    digest =
      tag == Self.digestTag
      ? stored.withBytes { $0.littleEndianInteger(at: 1, as: UInt64.self) } : nil
    result = tag == Self.erasedTag ? nil : digest == nil ? stored : stored[9..<stored.count]
  }

  /// False for a method without a result, whose repeats succeed also after a deletion.
  var hasData: Bool { result?.count ?? 0 > 0 }

  /// The encoded `CallResult` for a repeat.
  func answer(to key: CallKey) -> SmallBytes {
    if let digest, digest != key.digest {
      return CallResult.failure(
        .keyReused,
        "its idempotency key was used for a call with other arguments, or in another order. Repeat the "
          + "same calls, or choose a new key"
      ).encoded
    }
    return result
      ?? CallResult.failure(
        .erased, .done, "the call has run before, and its result was deleted with the actor"
      ).encoded
  }
}
