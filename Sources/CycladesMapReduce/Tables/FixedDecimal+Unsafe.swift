internal import CCycladesColumns

// The general cases, which the arithmetic of the built-in jobs' formulas handles.
extension FixedDecimal {
  private var raw: cyc_exact { cyc_exact(low: low, high: high, scale: Int32(scale)) }

  private init(_ raw: cyc_exact) { (low, high, scale) = (raw.low, raw.high, Int(raw.scale)) }

  /// Ten to the power of 0 to 38.
  static func power(_ exponent: Int) -> Int128 {
    FixedDecimal(cyc_exact_power(Int32(exponent))).mantissa
  }

  @usableFromInline static func calculate(_ operation: UInt8, _ a: Self, _ b: Self) -> Self {
    func attempt(_ a: Self, _ b: Self) -> Self? {
      var result = cyc_exact()
      return unsafe cyc_exact_calculate(operation, a.raw, b.raw, &result)
        ? Self(result).inRange : nil
    }
    // Trailing zeros take room that the result may need.
    return attempt(a, b) ?? attempt(a.trimmed, b.trimmed) ?? overflow()
  }

  @usableFromInline static func compare(_ a: Self, _ b: Self) -> Int32 {
    cyc_exact_compare(a.raw, b.raw)
  }

  /// An operator cannot throw, so it tells the running task, which fails when the job's code returns.
  @usableFromInline static func overflow() -> Self {
    guard let counters = unsafe cyc_task_counters().pointee else {
      fatalError("a FixedDecimal has overflowed its 38 digits")
    }
    unsafe counters[PairMemory.overflowIndex] = 1
    return 0
  }

  /// Its digits, without trailing zeros after the point.
  public var description: String { trimmed.digits }

  /// Its digits, with all its decimal places.
  var digits: String {
    unsafe String(unsafeUninitializedCapacity: 64 + scale) { room in
      unsafe Int(cyc_exact_write(raw, room.baseAddress))
    }
  }
}
