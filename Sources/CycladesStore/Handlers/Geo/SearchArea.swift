/// A circle or a box around a point, in metres.
struct SearchArea {
  enum Shape {
    case circle(radius: Double)
    case box(width: Double, height: Double)

    var isBox: Bool { if case .box = self { true } else { false } }
  }

  let middle: GeoPoint
  let shape: Shape

  /// The distance of a point from the center, in metres; `nil` if it is outside the area.
  func distance(to point: GeoPoint) -> Double? {
    switch shape {
    case .circle(let radius):
      let distance = middle.distance(to: point)
      return distance <= radius ? distance : nil
    case .box(let width, let height):
      // Measure along the meridian, and along the point's parallel.
      guard point.distance(toLatitudeOf: middle) <= height / 2,
        let across = GeoPoint(longitude: middle.longitude, latitude: point.latitude),
        point.distance(to: across) <= width / 2
      else { return nil }
      return middle.distance(to: point)
    }
  }

  /// The cells to scan: the center's and its neighbours, each once, at about the size of the area.
  ///
  /// Their order determines the order of unsorted results, and which members ANY picks. So both the
  /// order and the cells are Redis', although near the poles they may miss a corner of the area.
  var cells: [GeohashCell] {
    var depth = self.depth
    var cell = GeohashCell(middle, depth: depth)
    guard depth > 1 else { return neighbours(of: cell) { _, _ in true } }
    let bounds = self.bounds
    let isCovered =
      cell.moved(east: 0, north: 1).area.north >= bounds.north
      && cell.moved(east: 0, north: -1).area.south <= bounds.south
      && cell.moved(east: 1, north: 0).area.east >= bounds.east
      && cell.moved(east: -1, north: 0).area.west <= bounds.west
    if !isCovered {
      depth -= 1
      cell = GeohashCell(middle, depth: depth)
    }
    let area = cell.area
    return neighbours(of: cell) { east, north in
      depth == 1
        || !(north < 0 && area.south < bounds.south || north > 0 && area.north > bounds.north
          || east < 0 && area.west < bounds.west || east > 0 && area.east > bounds.east)
    }
  }

  private func neighbours(
    of cell: GeohashCell, where isNeeded: (_ east: Int, _ north: Int) -> Bool
  ) -> [GeohashCell] {
    let steps = [(0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)]
    return steps.reduce(into: [cell]) { cells, step in
      let cell = cell.moved(east: step.0, north: step.1)
      if isNeeded(step.0, step.1), !cells.contains(cell) { cells.append(cell) }
    }
  }

  /// How often the map's sides are halved so that cells are about as large as the area.
  private var depth: Int {
    var (size, depth) = (0.0, -1)
    switch shape {
    case .circle(let radius): size = radius
    case .box(let width, let height):
      size = (width / 2 * (width / 2) + height / 2 * (height / 2)).squareRoot()
    }
    // Half of the equator as the map has it.
    while size < 20_037_726.37, depth < GeohashCell.depthMax + 2 {
      size *= 2
      depth += 1
    }
    // Cells are narrower towards the poles.
    let latitude = abs(middle.latitude)
    depth -= latitude > 80 ? 2 : latitude > 66 ? 1 : 0
    return min(max(depth, 1), GeohashCell.depthMax)
  }

  /// The bounding box, in degrees that may lie outside the map. Valid only for a depth above 1.
  private var bounds: (west: Double, east: Double, south: Double, north: Double) {
    var (width, height) = (0.0, 0.0)
    switch shape {
    case .circle(let radius): (width, height) = (radius, radius)
    case .box(let whole, let high): (width, height) = (whole / 2, high / 2)
    }
    let up = GeoPoint.degrees(metres: height)
    // Measured where it is widest in degrees, on the side of the pole.
    let edge = middle.latitude < 0 ? middle.latitude - up : middle.latitude + up
    let across = GeoPoint.degrees(metres: width) / Trigonometry.cosine(radians(edge))
    return (
      middle.longitude - across, middle.longitude + across, middle.latitude - up,
      middle.latitude + up
    )
  }
}
