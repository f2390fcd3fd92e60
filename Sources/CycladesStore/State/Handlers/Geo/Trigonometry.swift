/// Sine, cosine and arcsine to about the last bit, and the same ones on every machine.
///
/// Each replica works out for itself what GEOSEARCHSTORE stores, and a C library's functions differ in the last
/// bit from one version or processor to another. Here are only operations that IEEE 754 defines to the last bit.
enum Trigonometry {
  /// The sine of an angle in radians, of at most half a turn.
  static func sine(_ angle: Double) -> Double {
    let (quarter, rest) = split(angle)
    switch quarter {
    case 0: return sineNearZero(rest)
    case 1: return cosineNearZero(rest)
    case -1: return -cosineNearZero(rest)
    default: return -sineNearZero(rest)
    }
  }

  /// The cosine of an angle in radians, of at most half a turn.
  static func cosine(_ angle: Double) -> Double {
    let (quarter, rest) = split(angle)
    switch quarter {
    case 0: return cosineNearZero(rest)
    case 1: return -sineNearZero(rest)
    case -1: return sineNearZero(rest)
    default: return -cosineNearZero(rest)
    }
  }

  /// The angle between zero and a quarter of a turn that has a sine between 0 and 1.
  static func arcsine(_ sine: Double) -> Double {
    guard sine > 0.5 else { return arcsineNearZero(sine) }
    // The series is slow near 1: half of the angle that is missing there has a small sine.
    let missing = 2 * arcsineNearZero(((1 - sine) / 2).squareRoot())
    return quarterTurn - (missing - quarterTurnRest)
  }

  private static let quarterTurn = Double.pi / 2
  /// What a quarter of a turn has beyond the digits of a double.
  private static let quarterTurnRest = 6.123233995736766e-17

  /// The nearest number of quarters of a turn, and the rest, which is at most half of one.
  private static func split(_ angle: Double) -> (quarter: Double, rest: Double) {
    let quarter = (angle / quarterTurn).rounded()
    return (quarter, angle - quarter * quarterTurn - quarter * quarterTurnRest)
  }

  private static func sineNearZero(_ x: Double) -> Double { x + x * series(sines, x * x) }

  private static func cosineNearZero(_ x: Double) -> Double { 1 + series(cosines, x * x) }

  private static func arcsineNearZero(_ x: Double) -> Double { x + x * series(arcsines, x * x) }

  /// The sum of the factors times *z*, *z*², *z*³ and so on; the factor of the highest power is the first.
  private static func series(_ factors: [Double], _ z: Double) -> Double {
    var sum = 0.0
    for factor in factors { sum = (sum + factor) * z }
    return sum
  }

  // Taylor's series without their first terms, as far as a double can tell.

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
