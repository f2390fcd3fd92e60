internal import CCycladesRESP

/// Why two strings cannot be added as floats.
enum DecimalError: Error {
  case notFloat
  case notFinite
}

/// Adds two floats in decimal notation, as INCRBYFLOAT does.
func addDecimals(_ a: RawSpan, _ b: RawSpan) -> Result<[UInt8], DecimalError> {
  var status = CYC_DECIMAL_OK
  let digits = unsafe [UInt8](unsafeUninitializedCapacity: CYC_DECIMAL_MAX_BYTES) { out, count in
    unsafe a.withUnsafeBytes { a in
      unsafe b.withUnsafeBytes { b in
        unsafe status = cyc_decimal_add(
          a.baseAddress?.assumingMemoryBound(to: UInt8.self), a.count,
          b.baseAddress?.assumingMemoryBound(to: UInt8.self), b.count, out.baseAddress, &count)
      }
    }
  }
  switch status {
  case CYC_DECIMAL_OK: return .success(digits)
  case CYC_DECIMAL_INVALID: return .failure(.notFloat)
  default: return .failure(.notFinite)
  }
}

/// Calls `body` with the decimal digits of a number, in memory on the stack.
func withDecimal<R>(_ value: Int64, _ body: (RawSpan) -> R) -> R {
  unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: CYC_INTEGER_MAX_BYTES) { digits in
    let count = unsafe cyc_integer_format(value, digits.baseAddress)
    return unsafe body(RawSpan(_unsafeStart: digits.baseAddress!, byteCount: count))
  }
}

/// Calls `body` with a number in fixed notation, in memory on the stack: with that many decimal
/// places, or without the zeros at their end.
func withDecimal<R>(
  _ value: Double, places: Int32, isTrimmed: Bool = false, _ body: (RawSpan) -> R
) -> R {
  unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: CYC_FIXED_MAX_BYTES) { digits in
    let count = unsafe cyc_fixed_format(value, places, isTrimmed, digits.baseAddress)
    return unsafe body(RawSpan(_unsafeStart: digits.baseAddress!, byteCount: count))
  }
}

/// Calls `body` with about the fewest digits that identify a number, in memory on the stack.
func withShortDecimal<R>(_ value: Double, _ body: (RawSpan) -> R) -> R {
  unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: CYC_DOUBLE_MAX_BYTES) { digits in
    let count = unsafe cyc_double_format(value, digits.baseAddress)
    return unsafe body(RawSpan(_unsafeStart: digits.baseAddress!, byteCount: count))
  }
}

extension RawSpan {
  /// How strictly a score is read.
  enum DoubleNotation { case strict, lenient }

  /// Parses the bytes as a double; `nil` if they are invalid or NaN.
  func parsedDouble(_ notation: DoubleNotation) -> Double? {
    var value = 0.0
    let isValid = unsafe withUnsafeBytes { raw in
      unsafe cyc_double_parse(
        raw.baseAddress?.assumingMemoryBound(to: UInt8.self), raw.count, notation == .lenient,
        &value)
    }
    return isValid ? value : nil
  }
}
