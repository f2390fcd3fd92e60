/// A `Codable` type that reads and writes the binary encoding of replicated state directly.
///
/// Numbers, strings, and the optionals, arrays, sets and dictionaries of such types conform. For a
/// type of your own, enable the package trait `Macros` and write `@FastCodable` before it.
///
/// A conformance must give the same bytes and values as `Codable`, which takes over when it throws.
public protocol FastCodable: Codable, SendableMetatype {
  /// Writes the value.
  func fastEncode(to encoder: inout FastEncoder) throws

  /// Reads a value.
  init(fastDecoding decoder: inout FastDecoder) throws

  /// The type's codec. It is a requirement so that each type gets a specialized copy of the default.
  static var fastCodec: StateCodec<Self> { get }
}

extension FastCodable {
  /// The same as ``StateCodec/codable(dropping:)``.
  @inlinable public static var fastCodec: StateCodec<Self> {
    StateCodec(
      write: { value, encoder in
        do { try value.fastEncode(to: &encoder) } catch { throw explain(error, encoding: value) }
      },
      fastRead: { bytes in FastDecoder.decode(bytes) })
  }
}
