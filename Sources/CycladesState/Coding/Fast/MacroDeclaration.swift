#if Macros
  /// Generates a codec for a struct or an enum, which gives the bytes of synthesized `Codable` in a
  /// fraction of the time.
  ///
  /// It also generates the `Codable` conformance, so that the two cannot differ. `CodingKeys` in the
  /// type's body rename and omit fields as usual. A field may be of any `Codable` type. Methods
  /// of `Codable` that a protocol extension provides stay in use, at their own speed.
  @attached(
    extension, conformances: FastCodable,
    names: named(fastEncode(to:)),
    named(init(fastDecoding:)), named(encode(to:)),
    named(init(from:)), named(CodingKeys), named(init(decodingMembersFrom:)),
    named(inheritsEncoding), named(inheritsDecoding))
  @attached(
    member, names: named(fastEncode(to:)), named(init(fastDecoding:)), named(encode(to:)),
    named(init(from:)), arbitrary)
  public macro FastCodable() = #externalMacro(module: "CycladesMacros", type: "FastCodableMacro")
#endif
