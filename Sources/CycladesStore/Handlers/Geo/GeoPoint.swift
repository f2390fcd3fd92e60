/// A point on Earth, in degrees.
///
/// A sorted set stores a point as a score: the interleaved bits of its column and row on a map of
/// 2^26 by 2^26 cells (a geohash). Points with close scores are therefore close to each other. As
/// in Redis, a stored point reads back as the center of its cell.
struct GeoPoint {
  /// How far north and south the map goes.
  static let latitudeMax = 85.05112878
  private static let earthRadius = 6_372_797.560856

  let longitude: Double
  let latitude: Double

  /// A point on the map; `nil` outside it.
  init?(longitude: Double, latitude: Double) {
    guard abs(longitude) <= 180, abs(latitude) <= Self.latitudeMax else { return nil }
    self.longitude = longitude
    self.latitude = latitude
  }

  /// The point that a score stands for. Geo commands accept any sorted set, so every score must
  /// decode, to the same point as in Redis on x86-64.
  init(score: Double) {
    let whole = score.rounded(.towardZero)
    let bits =
      UInt64(exactly: whole) ?? Int64(exactly: whole).map { UInt64(bitPattern: $0) }
      ?? (score > 0 ? 0 : 1 << 63)
    let area = GeohashCell(bits: bits).area
    longitude = min(max((area.west + area.east) / 2, -180), 180)
    latitude = min(max((area.south + area.north) / 2, -Self.latitudeMax), Self.latitudeMax)
  }

  /// The score of a member at this point.
  var score: Double { Double(GeohashCell(self, depth: GeohashCell.depthMax).bits) }

  /// The great-circle distance to another point, in metres.
  func distance(to other: GeoPoint) -> Double {
    let (a, b) = (radians(latitude), radians(other.latitude))
    let u = Trigonometry.sine((b - a) / 2)
    let v = Trigonometry.sine((radians(other.longitude) - radians(longitude)) / 2)
    let square = u * u + Trigonometry.cosine(a) * Trigonometry.cosine(b) * v * v
    return 2 * Self.earthRadius * Trigonometry.arcsine(min(square.squareRoot(), 1))
  }

  /// The north-south distance to another point, in metres.
  func distance(toLatitudeOf other: GeoPoint) -> Double {
    Self.earthRadius * abs(radians(other.latitude) - radians(latitude))
  }

  /// Converts metres to degrees of latitude.
  static func degrees(metres: Double) -> Double { metres / earthRadius / (.pi / 180) }

  private static let digits = Array("0123456789bcdefghjkmnpqrstuvwxyz".utf8)

  /// The standard geohash, whose map reaches the poles. Each digit has five bits; the last is
  /// always 0, because 52 bits do not fill it.
  var geohash: [UInt8] {
    let bits = GeohashCell(self, depth: GeohashCell.depthMax, latitudeMax: 90).bits
    var text: [UInt8] = []
    for shift in stride(from: 47, through: 2, by: -5) {
      text.append(Self.digits[Int(bits >> UInt64(shift)) & 31])
    }
    return text + "0".utf8
  }
}

func radians(_ degrees: Double) -> Double { degrees * (.pi / 180) }

/// A cell of the map, whose sides were halved `depth` times.
struct GeohashCell: Equatable {
  /// How often sides are halved for a score.
  static let depthMax = 26

  private let depth: Int
  /// Counted from the west and from the south. The map's eastern and northern edges lie one beyond
  /// the last column and row.
  private var column: UInt32
  private var row: UInt32

  /// The cell that contains a point.
  init(_ point: GeoPoint, depth: Int, latitudeMax: Double = GeoPoint.latitudeMax) {
    let count = Double(1 << depth)
    self.depth = depth
    column = UInt32((point.longitude + 180) / 360 * count)
    row = UInt32((point.latitude + latitudeMax) / (2 * latitudeMax) * count)
  }

  /// The cell of a score.
  init(bits: UInt64) {
    depth = Self.depthMax
    column = Self.gathered(bits >> 1)
    row = Self.gathered(bits)
  }

  /// The interleaved bits of column and row, the column's first.
  var bits: UInt64 { Self.spread(column) << 1 | Self.spread(row) }

  /// The scores of members in the cell; the end is not one.
  var scores: Range<Double> {
    let shift = 2 * (Self.depthMax - depth)
    return Double(bits << shift)..<Double((bits + 1) << shift)
  }

  /// The cell so many columns east and rows north, wrapping around at the edges.
  func moved(east: Int, north: Int) -> GeohashCell {
    func moved(_ number: UInt32, _ count: Int) -> UInt32 {
      count == 0 ? number : UInt32(truncatingIfNeeded: Int(number) + count) & (1 << depth - 1)
    }
    var cell = self
    cell.column = moved(column, east)
    cell.row = moved(row, north)
    return cell
  }

  /// The cell's bounds, in degrees.
  var area: (west: Double, east: Double, south: Double, north: Double) {
    func degrees(_ number: UInt32, _ most: Double) -> Double {
      -most + Double(number) / Double(1 << depth) * (2 * most)
    }
    return (
      degrees(column, 180), degrees(column &+ 1, 180),
      degrees(row, GeoPoint.latitudeMax), degrees(row &+ 1, GeoPoint.latitudeMax)
    )
  }

  /// Every other bit of a number, from the first on.
  private static func gathered(_ bits: UInt64) -> UInt32 {
    var bits = bits & masks[0]
    for step in 1...5 { bits = (bits | bits >> (1 << (step - 1))) & masks[step] }
    return UInt32(bits)
  }

  /// A number's bits with a zero before each.
  private static func spread(_ number: UInt32) -> UInt64 {
    var bits = UInt64(number)
    for step in (0...4).reversed() { bits = (bits | bits << (1 << step)) & masks[step] }
    return bits
  }

  /// Every other bit, every other two bits, and so on.
  private static let masks: [UInt64] = [
    0x5555_5555_5555_5555, 0x3333_3333_3333_3333, 0x0f0f_0f0f_0f0f_0f0f, 0x00ff_00ff_00ff_00ff,
    0x0000_ffff_0000_ffff, 0x0000_0000_ffff_ffff,
  ]
}
