/// The sum, minimum or maximum of `count` numbers, in four words.
struct Accumulator {
  var low: UInt64 = 0
  var high: UInt64 = 0
  var scale = 0
  var count = 0

  var number: FixedDecimal {
    get { FixedDecimal(mantissa: Int128(high) &<< 64 | Int128(low), scale: scale) }
    set {
      low = UInt64(truncatingIfNeeded: newValue.mantissa)
      high = UInt64(truncatingIfNeeded: newValue.mantissa >> 64)
      scale = newValue.scale
    }
  }

  /// The usual case of `fold`: a sum of numbers with the same decimals.
  @inline(__always) mutating func addAlike(_ next: Accumulator, _ function: TableGroupBy.Function)
    -> Bool
  {
    let (sum, overflow) = number.mantissa.addingReportingOverflow(next.number.mantissa)
    guard scale == next.scale, !overflow, function != .min, function != .max else { return false }
    (number.mantissa, count) = (sum, count &+ next.count)
    return true
  }

  /// Returns false, and changes nothing, on overflow.
  @inline(never) mutating func fold(_ next: Accumulator, _ function: TableGroupBy.Function)
    -> Bool
  {
    guard count > 0, next.count > 0 else {
      if count == 0 { self = next }
      return true
    }
    let common = max(scale, next.scale)
    guard let a = scale == common ? number.mantissa : number.mantissa(at: common),
      let b = next.scale == common ? next.number.mantissa : next.number.mantissa(at: common)
    else {
      return false
    }
    switch function {
    case .min, .max:
      if function.prefers(b, to: a, hasMoreDecimals: next.scale > scale) { number = next.number }
    default:
      let (sum, overflow) = a.addingReportingOverflow(b)
      if overflow { return false }
      number = FixedDecimal(mantissa: sum, scale: common)
    }
    count &+= next.count
    return true
  }
}

extension TableGroupBy.Function {
  /// Of equal extremes the one with more decimals wins, so that order does not matter.
  func prefers<Value: Comparable>(_ next: Value, to old: Value, hasMoreDecimals: Bool) -> Bool {
    next == old ? hasMoreDecimals : (next < old) == (self == .min)
  }
}
