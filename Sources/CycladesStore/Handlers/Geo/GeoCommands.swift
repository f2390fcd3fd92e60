internal import CycladesStateMachine

/// GEOPOS, GEOHASH and GEODIST. GEOADD is a form of ZADD.
extension Shard {
  mutating func positions(_ call: borrowing Invocation, _ reply: inout Reply) {
    forEachPoint(call, &reply) { point, reply in
      if let point {
        reply.append(point, call.version)
      } else {
        reply.appendNullArray(call.version)
      }
    }
  }

  mutating func geohashes(_ call: borrowing Invocation, _ reply: inout Reply) {
    forEachPoint(call, &reply) { point, reply in
      if let point { reply.appendBulk(point.geohash) } else { reply.appendNull(call.version) }
    }
  }

  /// Replies with an array that has one element per member argument.
  private func forEachPoint(
    _ call: borrowing Invocation, _ reply: inout Reply,
    _ append: (GeoPoint?, inout Reply) -> Void
  ) {
    func missing(_ reply: inout Reply) {
      reply.appendArray(call.count - 1)
      for _ in 1..<call.count { append(nil, &reply) }
    }
    read(call[0], .sortedSet, &reply, missing: missing) { members, reply in
      reply.appendArray(call.count - 1)
      for index in 1..<call.count {
        append(members.score(of: call[index]).map { GeoPoint(score: $0) }, &reply)
      }
    }
  }

  mutating func distance(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard call.count <= 4 else { return reply.appendSyntaxError() }
    var unit = 1.0
    if call.count == 4 {
      guard let given = call.unit(at: 3, &reply) else { return }
      unit = given
    }
    read(call[0], .sortedSet, &reply, missing: { $0.appendNull(call.version) }) { members, reply in
      guard let a = members.score(of: call[1]), let b = members.score(of: call[2]) else {
        return reply.appendNull(call.version)
      }
      reply.appendDistance(GeoPoint(score: a).distance(to: GeoPoint(score: b)) / unit)
    }
  }
}

extension Invocation {
  /// Parses a longitude and a latitude; replies with an error if they are invalid.
  func point(at index: Int, _ reply: inout Reply) -> GeoPoint? {
    guard let longitude = self[index].parsedDouble(.strict),
      let latitude = self[index + 1].parsedDouble(.strict)
    else {
      reply.appendError("ERR value is not a valid float")
      return nil
    }
    if let point = GeoPoint(longitude: longitude, latitude: latitude) { return point }
    var text = Array("ERR invalid longitude,latitude pair ".utf8)
    withDecimal(longitude, places: 6) { text += $0.array }
    text.append(UInt8(ascii: ","))
    withDecimal(latitude, places: 6) { text += $0.array }
    reply.appendError(bytes: text)
    return nil
  }

  /// Parses a unit and returns it in metres; replies with an error if it is unknown.
  func unit(at index: Int, _ reply: inout Reply) -> Double? {
    if arguments.equals(index, "M") { return 1 }
    if arguments.equals(index, "KM") { return 1000 }
    if arguments.equals(index, "FT") { return 0.3048 }
    if arguments.equals(index, "MI") { return 1609.34 }
    reply.appendError("ERR unsupported unit provided. please use M, KM, FT, MI")
    return nil
  }
}

extension Reply {
  /// Appends a distance, to four decimal places in either version.
  mutating func appendDistance(_ distance: Double) {
    withDecimal(distance, places: 4) { appendBulk($0) }
  }

  /// Appends longitude and latitude with all their digits.
  mutating func append(_ point: GeoPoint, _ version: RESPVersion) {
    appendArray(2)
    for degrees in [point.longitude, point.latitude] {
      withDecimal(degrees, places: 17, isTrimmed: true) { digits in
        guard version == .v3 else { return appendBulk(digits) }
        append(UInt8(ascii: ","))
        append(digits)
        append("\r\n")
      }
    }
  }
}
