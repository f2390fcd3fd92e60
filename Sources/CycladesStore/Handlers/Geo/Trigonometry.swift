/// Sine, cosine and arcsine, accurate to about the last bit and identical on every machine.
///
/// Each replica computes for itself what GEOSEARCHSTORE stores, and a C library's results differ in
/// the last bit between versions and processors. These use only operations that IEEE 754 defines
/// exactly.
enum Trigonometry {
  /// The sine of an angle from -π to π.
  static func sine(_ angle: Double) -> Double {
    let (quarter, rest) = split(angle)
    switch quarter {
    case 0: return sineNearZero(rest)
    case 1: return cosineNearZero(rest)
    case -1: return -cosineNearZero(rest)
    default: return -sineNearZero(rest)
    }
  }

  /// The cosine of an angle from -π to π.
  static func cosine(_ angle: Double) -> Double {
    let (quarter, rest) = split(angle)
    switch quarter {
    case 0: return cosineNearZero(rest)
    case 1: return -sineNearZero(rest)
    case -1: return sineNearZero(rest)
    default: return -cosineNearZero(rest)
    }
  }

  /// The arcsine of a value from 0 to 1.
  static func arcsine(_ sine: Double) -> Double {
    guard sine > 0.5 else { return arcsineNearZero(sine) }
    // The series converges slowly near 1. There, use the half-angle identity on the complement,
    // whose sine is small.
    let missing = 2 * arcsineNearZero(((1 - sine) / 2).squareRoot())
    return quarterTurn - (missing - quarterTurnRest)
  }

  private static let quarterTurn = Double.pi / 2
  /// The part of π/2 that a double cannot hold.
  private static let quarterTurnRest = 6.123233995736766e-17

  /// Splits an angle into the nearest multiple of π/2 and a remainder of at most π/4.
  private static func split(_ angle: Double) -> (quarter: Double, rest: Double) {
    let quarter = (angle / quarterTurn).rounded()
    return (quarter, angle - quarter * quarterTurn - quarter * quarterTurnRest)
  }

  private static func sineNearZero(_ x: Double) -> Double { x + x * series(sines, x * x) }

  private static func cosineNearZero(_ x: Double) -> Double { 1 + series(cosines, x * x) }

  private static func arcsineNearZero(_ x: Double) -> Double { x + x * series(arcsines, x * x) }

  /// Evaluates a polynomial without a constant term by Horner's rule, highest coefficient first.
  private static func series(_ factors: [Double], _ z: Double) -> Double {
    var sum = 0.0
    for factor in factors { sum = (sum + factor) * z }
    return sum
  }

  // The Taylor coefficients after the first term, as far as they matter for a double.

  private static let sines = factors(8) { -1 / (2 * $0 * (2 * $0 + 1)) }
  private static let cosines = factors(8) { -1 / (2 * $0 * (2 * $0 - 1)) }
  private static let arcsines = factors(24) {
    (2 * $0 - 1) * (2 * $0 - 1) / (2 * $0 * (2 * $0 + 1))
  }

  /// Factors of which each is the one before it times a ratio.
  private static func factors(_ count: Int, _ ratio: (Double) -> Double) -> [Double] {
    var (factor, factors) = (1.0, [Double]())
    for number in 1...count {
      factor *= ratio(Double(number))
      factors.append(factor)
    }
    return factors.reversed()
  }
}
