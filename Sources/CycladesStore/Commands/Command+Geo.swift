extension Command {
  private static let unit = "(M | KM | FT | MI)"
  private static let details = "[WITHCOORD] [WITHDIST] [WITHHASH]"
  private static let limit = "[COUNT count [ANY]]"
  private static let order = "[ASC | DESC]"
  private static let area =
    "(FROMMEMBER member | FROMLONLAT (longitude latitude)) "
    + "(BYRADIUS radius \(unit) | BYBOX width height \(unit)) \(order) \(limit)"
  private static let around = "\(unit) \(details) \(limit) \(order)"

  private static let searchComplexity =
    "O(N + log M) where N is the number of members in the geohash cells around the area, of M in all"

  /// The geospatial commands, which work on sorted sets.
  static let geo: [Command] = [
    Command(
      95, "geoadd key [NX | XX] [CH] (longitude latitude member)...", [.write, .denyOOM],
      keys: .one("RW update"), .geo,
      since: "3.2.0", "Adds members with coordinates to a geospatial index, or moves them",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.sortedAdd($1, hasCoordinates: true, &$2) },
    Command(
      96, "geodist key member1 member2 [M | KM | FT | MI]", [.readOnly], keys: .one("RO access"),
      .geo,
      since: "3.2.0", "Returns the distance between two members", complexity: "O(log N)"
    ) { $0.distance($1, &$2) },
    Command(
      97, "geohash key [member...]", [.readOnly], keys: .one("RO access"), .geo,
      since: "3.2.0", "Returns the geohashes of members",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.geohashes($1, &$2) },
    Command(
      98, "geopos key [member...]", [.readOnly], keys: .one("RO access"), .geo,
      since: "3.2.0", "Returns the longitudes and latitudes of members",
      complexity: "O(M log N) where M is the number of members given"
    ) { $0.positions($1, &$2) },
    Command(
      99,
      "georadius key longitude latitude radius \(around) [STORE key] [STOREDIST key]",
      [.write, .denyOOM, .movableKeys],
      keys: .storing(from: 6, "RO access", "OW update", "OW update"), .geo,
      since: "3.2.0", "Returns or stores the members within a radius of a point",
      complexity: searchComplexity,
      replacement: ("`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument", "6.2.0")
    ) { $0.geoSearch($1, .position, &$2) },
    Command(
      100, "georadius_ro key longitude latitude radius \(around)", [.readOnly],
      keys: .one("RO access"), .geo,
      since: "3.2.10", "Returns the members within a radius of a point",
      complexity: searchComplexity,
      replacement: ("`GEOSEARCH` with the `BYRADIUS` argument", "6.2.0")
    ) { $0.geoSearch($1, .position, &$2) },
    Command(
      101, "georadiusbymember key member radius \(around) [STORE key] [STOREDIST key]",
      [.write, .denyOOM, .movableKeys],
      keys: .storing(from: 5, "RO access", "OW update", "OW update"), .geo,
      since: "3.2.0", "Returns or stores the members within a radius of another member",
      complexity: searchComplexity,
      replacement: (
        "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments", "6.2.0"
      )
    ) { $0.geoSearch($1, .member, &$2) },
    Command(
      102, "georadiusbymember_ro key member radius \(around)", [.readOnly],
      keys: .one("RO access"), .geo,
      since: "3.2.10", "Returns the members within a radius of another member",
      complexity: searchComplexity,
      replacement: ("`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments", "6.2.0")
    ) { $0.geoSearch($1, .member, &$2) },
    Command(
      103, "geosearch key \(area) \(details)", [.readOnly], keys: .one("RO access"), .geo,
      since: "6.2.0", "Returns the members in a circle or a box", complexity: searchComplexity
    ) { $0.geoSearch($1, .words, &$2) },
    Command(
      104, "geosearchstore destination source \(area) [STOREDIST]", [.write, .denyOOM],
      keys: .two("OW update", "RO access"), .geo,
      since: "6.2.0", "Stores the members in a circle or a box", complexity: searchComplexity
    ) { $0.geoSearch($1, .words, &$2) },
  ]
}
