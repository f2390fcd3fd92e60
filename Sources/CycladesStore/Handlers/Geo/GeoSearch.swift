internal import CycladesStateMachine

/// How a command specifies the center and the size of its search.
enum SearchForm {
  /// By keywords, as in GEOSEARCH.
  case words
  /// By the arguments after the key, which begin with a longitude and latitude, or with a member.
  case position, member
}

/// The parsed arguments of GEOSEARCH and the GEORADIUS family.
private struct SearchRequest {
  /// How the center was given, and where it is. `middle` is `nil` for a member of a missing key.
  private var center: SearchForm?
  private var middle: GeoPoint?
  private var shape: SearchArea.Shape?
  /// The unit of distances in the reply, in metres.
  private(set) var unit = 1.0
  private(set) var withDistance = false
  private(set) var withScore = false
  private(set) var withPosition = false
  private var isDescending: Bool?
  private var count: Int?
  /// The ANY option: any `count` matches will do, not only the nearest.
  private var takesAny = false
  /// The position of the destination key.
  private(set) var target: Int?
  private(set) var storesDistance = false

  /// Reads the arguments after the key; `nil` after replying with an error.
  init?(
    _ call: borrowing Invocation, _ form: SearchForm, key: Int, in shard: borrowing Shard,
    _ reply: inout Reply
  ) {
    let mayStore = !call.command.isReadOnly
    var index = key + 1
    switch form {
    case .words:
      if mayStore { target = 0 }
    case .position:
      guard readPosition(call, index, &reply), readCircle(call, index + 2, &reply) else {
        return nil
      }
      index += 4
    case .member:
      // If the key is missing, Redis does not validate the radius.
      guard readMember(call, index, of: key, in: shard, &reply),
        middle == nil || readCircle(call, index + 1, &reply)
      else { return nil }
      index += 3
    }
    while index < call.count {
      let left = call.count - index - 1
      if call.arguments.equals(index, "WITHDIST") {
        withDistance = true
      } else if call.arguments.equals(index, "WITHHASH") {
        withScore = true
      } else if call.arguments.equals(index, "WITHCOORD") {
        withPosition = true
      } else if call.arguments.equals(index, "ANY") {
        takesAny = true
      } else if call.arguments.equals(index, "ASC") {
        isDescending = false
      } else if call.arguments.equals(index, "DESC") {
        isDescending = true
      } else if left >= 1, call.arguments.equals(index, "COUNT") {
        guard readCount(call, index + 1, &reply) else { return nil }
        index += 1
      } else if mayStore, form == .words, call.arguments.equals(index, "STOREDIST") {
        storesDistance = true
      } else if mayStore, form != .words, left >= 1, call.arguments.equals(index, "STORE") {
        (target, storesDistance) = (index + 1, false)
        index += 1
      } else if mayStore, form != .words, left >= 1, call.arguments.equals(index, "STOREDIST") {
        (target, storesDistance) = (index + 1, true)
        index += 1
      } else if form == .words, center != .position, left >= 1,
        call.arguments.equals(index, "FROMMEMBER")
      {
        guard readMember(call, index + 1, of: key, in: shard, &reply) else { return nil }
        index += 1
      } else if form == .words, center != .member, left >= 2,
        call.arguments.equals(index, "FROMLONLAT")
      {
        guard readPosition(call, index + 1, &reply) else { return nil }
        index += 2
      } else if form == .words, shape?.isBox != true, left >= 2,
        call.arguments.equals(index, "BYRADIUS")
      {
        guard readCircle(call, index + 1, &reply) else { return nil }
        index += 2
      } else if form == .words, shape?.isBox != false, left >= 3,
        call.arguments.equals(index, "BYBOX")
      {
        guard readBox(call, index + 1, &reply) else { return nil }
        index += 3
      } else {
        reply.appendSyntaxError()
        return nil
      }
      index += 1
    }
    guard let refusal = refusal(call.command, form) else { return }
    reply.appendError(refusal)
    return nil
  }

  private mutating func readCount(
    _ call: borrowing Invocation, _ index: Int, _ reply: inout Reply
  ) -> Bool {
    guard let count = call[index].integer else {
      reply.appendNotInteger()
      return false
    }
    self.count = Int(count)
    if count <= 0 { reply.appendError("ERR COUNT must be > 0") }
    return count > 0
  }

  private mutating func readPosition(
    _ call: borrowing Invocation, _ index: Int, _ reply: inout Reply
  ) -> Bool {
    center = .position
    middle = call.point(at: index, &reply)
    return middle != nil
  }

  private mutating func readMember(
    _ call: borrowing Invocation, _ index: Int, of key: Int, in shard: borrowing Shard,
    _ reply: inout Reply
  ) -> Bool {
    center = .member
    guard let entry = shard.table.find(call[key]) else { return true }
    middle = Collection(entry).score(of: call[index]).map { GeoPoint(score: $0) }
    if middle != nil { return true }
    if !shard.clusterVersion.has(.redis74Commands) {
      reply.appendError("ERR could not decode requested zset member")
    } else {
      var text = Array("ERR member ".utf8)
      text.append(text: call[index])
      reply.appendError(bytes: text + Array(" does not exist".utf8))
    }
    return false
  }

  /// Parses a size; replies with an error if it is not a number.
  private func size(
    _ name: String, _ call: borrowing Invocation, _ index: Int, _ reply: inout Reply
  ) -> Double? {
    let size = call[index].parsedDouble(.strict)
    if size == nil { reply.appendError("ERR need numeric \(name)") }
    return size
  }

  private mutating func readCircle(
    _ call: borrowing Invocation, _ index: Int, _ reply: inout Reply
  ) -> Bool {
    guard let radius = size("radius", call, index, &reply) else { return false }
    guard radius >= 0 else {
      reply.appendError("ERR radius cannot be negative")
      return false
    }
    guard let unit = call.unit(at: index + 1, &reply) else { return false }
    self.unit = unit
    shape = .circle(radius: radius * unit)
    return true
  }

  private mutating func readBox(
    _ call: borrowing Invocation, _ index: Int, _ reply: inout Reply
  ) -> Bool {
    guard let width = size("width", call, index, &reply),
      let height = size("height", call, index + 1, &reply)
    else { return false }
    guard width >= 0, height >= 0 else {
      reply.appendError("ERR height or width cannot be negative")
      return false
    }
    guard let unit = call.unit(at: index + 2, &reply) else { return false }
    self.unit = unit
    shape = .box(width: width * unit, height: height * unit)
    return true
  }

  /// The error if the options conflict.
  private func refusal(_ command: Command, _ form: SearchForm) -> String? {
    if target != nil, withDistance || withScore || withPosition {
      let name = form == .words ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
      return "ERR \(name) is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
    }
    let name = command.name.uppercased()
    if center == nil {
      return "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for \(name)"
    }
    if form == .words, shape == nil {
      return "ERR exactly one of BYRADIUS and BYBOX can be specified for \(name)"
    }
    return takesAny && count == nil ? "ERR the ANY argument requires COUNT argument" : nil
  }
}

// MARK: - Searching

extension SearchRequest {
  /// A member that was found, by its rank in score order.
  struct Match {
    let rank: Int
    let distance: Double
  }

  /// The number of members in the cells that the search scans.
  func candidateCount(in members: borrowing Collection) -> Int {
    guard let middle, let shape else { return 0 }
    var count = 0
    for cell in SearchArea(middle: middle, shape: shape).cells {
      count += members.rank(of: cell.scores.upperBound) - members.rank(of: cell.scores.lowerBound)
    }
    return count
  }

  /// The matching members, in the order of the reply.
  func matches(in members: borrowing Collection) -> [Match] {
    guard let middle, let shape else { return [] }
    let area = SearchArea(middle: middle, shape: shape)
    let isSorted = isDescending != nil || count != nil && !takesAny
    let most = count ?? .max
    var matches: [Match] = []
    for cell in area.cells where !takesAny || matches.count < most {
      let scores = cell.scores
      var rank = members.rank(of: scores.lowerBound)
      members.forEachOrdered(rank..<members.rank(of: scores.upperBound)) { _, score in
        if let distance = area.distance(to: GeoPoint(score: score)) {
          matches.append(Match(rank: rank, distance: distance))
        }
        rank += 1
        if takesAny { return matches.count < most }
        // Prune as we go, so that finding a few nearest among millions neither stores nor sorts
        // them all.
        if matches.count / 2 > most { matches = nearest(matches) }
        return true
      }
    }
    return isSorted ? nearest(matches) : matches
  }

  /// Sorts the matches and keeps the first `count`. Equal distances are ordered by score, because
  /// replicas must agree.
  private func nearest(_ matches: [Match]) -> [Match] {
    let isDescending = isDescending ?? false
    let sorted = matches.sorted { a, b in
      if a.distance == b.distance { return a.rank < b.rank }
      return isDescending ? a.distance > b.distance : a.distance < b.distance
    }
    return Array(sorted.prefix(count ?? .max))
  }
}

/// Geospatial searches.
extension Shard {
  /// The cost of examining one point, in bytes scanned.
  private static let pointBytes = 128

  /// The cost of a search, in bytes.
  func geoSearchCost(_ call: borrowing Invocation) -> Int {
    let name = call.command.name
    let form: SearchForm =
      name.hasPrefix("geosearch") ? .words : name.hasPrefix("georadiusby") ? .member : .position
    let key = name == "geosearchstore" ? 1 : 0
    var reply = Reply()
    guard let entry = table.find(call[key]), ValueKind(stored: entry.kind) == .sortedSet,
      let request = SearchRequest(call, form, key: key, in: self, &reply)
    else { return 0 }
    return Self.pointBytes * request.candidateCount(in: Collection(entry))
  }

  /// GEOSEARCH, GEORADIUS and their variants that store the result.
  mutating func geoSearch(
    _ call: borrowing Invocation, _ form: SearchForm, _ reply: inout Reply
  ) {
    let key = form == .words && !call.command.isReadOnly ? 1 : 0
    guard admits(call[key], .sortedSet, &reply) else { return }
    guard let request = SearchRequest(call, form, key: key, in: self, &reply) else { return }
    var result = ScoredBuffer()
    if let entry = table.find(call[key]) {
      let members = Collection(entry)
      let matches = request.matches(in: members)
      guard request.target != nil else {
        reply.appendArray(matches.count)
        for match in matches { reply.append(match, of: members, request, call.version) }
        return
      }
      for match in matches {
        result.append(
          members.orderedMember(match.rank),
          request.storesDistance
            ? match.distance / request.unit : members.orderedScore(match.rank))
      }
    }
    guard let target = request.target else { return reply.appendEmptyArray() }
    store(
      result, at: call[target], form == .words ? "geosearchstore" : "georadiusstore", &reply)
  }
}

extension Reply {
  fileprivate mutating func append(
    _ match: SearchRequest.Match, of members: borrowing Collection, _ request: SearchRequest,
    _ version: RESPVersion
  ) {
    let details = [request.withDistance, request.withScore, request.withPosition].count { $0 }
    if details > 0 { appendArray(1 + details) }
    appendBulk(members.orderedMember(match.rank))
    let score = members.orderedScore(match.rank)
    if request.withDistance { appendDistance(match.distance / request.unit) }
    if request.withScore { appendInteger(Int64(score)) }
    if request.withPosition { append(GeoPoint(score: score), version) }
  }
}
