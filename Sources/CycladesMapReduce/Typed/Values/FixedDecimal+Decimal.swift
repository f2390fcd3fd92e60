public import FoundationEssentials

extension FixedDecimal: Codable {
  /// The value of a `Decimal`. Nil for NaN, and if it does not fit.
  public init?(_ decimal: Decimal) {
    guard let number = decimal.fixed?.inRange else { return nil }
    self = number
  }

  /// Decodes what a `Decimal` does.
  public init(from decoder: any Decoder) throws {
    let container = try decoder.singleValueContainer()
    let decimal = try container.decode(Decimal.self)
    guard let number = FixedDecimal(decimal) else {
      throw DecodingError.dataCorruptedError(
        in: container, debugDescription: "\(decimal) is not a number of at most 38 digits")
    }
    self = number
  }

  /// Encodes it as a `Decimal`.
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(Decimal(self))
  }
}

extension Decimal {
  /// The same value.
  public init(_ number: FixedDecimal) {
    self = Decimal(mantissa: number.mantissa, scale: number.scale) ?? .nan
  }
}
