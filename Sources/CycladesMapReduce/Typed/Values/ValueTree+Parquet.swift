internal import CCycladesColumns
internal import CycladesReplication
internal import FoundationEssentials

// The encoding of nested values is that of CSources/Parquet/nested.cc.

// MARK: Reading

extension ValueTree {
  /// The `scale` of a record that is a map.
  static let mapMark: Int16 = 1

  /// Adds a value, and returns its root.
  func add(nested bytes: RawSpan, _ shape: ValueShape) throws -> Int32 {
    let root = add()
    var reader = VarintReader(bytes)
    try read(&reader, shape, at: root)
    return root
  }

  private func read(_ reader: inout VarintReader, _ shape: ValueShape, at node: Int32) throws {
    guard try reader.byte() != 0 else { return }
    switch shape {
    case .scalar(let type): try read(&reader, type, at: node)
    case .record(let members):
      self[node].kind = .record
      for (name, shape) in members { try read(&reader, shape, at: add(name, to: node)) }
    case .list(let element):
      self[node].kind = .list
      while try reader.byte() != 0 { try read(&reader, element, at: add(to: node)) }
    case .map(let key, let value):
      set(node, .record, bits: 0, scale: Int(Self.mapMark))
      while try reader.byte() != 0 {
        let name = add()
        try read(&reader, key, at: name)
        let child = add(text(name) ?? excerpt(of: name), to: node)
        try read(&reader, value, at: child)
      }
    case .json: throw VarintReader.malformed
    }
  }

  private func read(_ reader: inout VarintReader, _ type: StoredType, at node: Int32) throws {
    if type.layout == CYC_FLOAT {
      let value = Double(bitPattern: try reader.word())
      return set(node, type.width < 64 ? .float : .double, double: value)
    }
    if type.layout == CYC_BYTES {
      let kind: Kind = type.kind == .text ? .text : type.kind == .decimal ? .digits : .binary
      return set(node, kind, bytes: try reader.counted())
    }
    let value = try reader.zigzag()
    switch type.kind {
    case .boolean: set(node, .boolean, bits: value)
    case .date, .timestamp:
      var date = Date(
        units: type.kind == .date && abs(value) < 1 << 64 ? value * 86400 : value, scale: type.scale
      )
      if !type.isUTC, let zone, date.timeIntervalSince1970.isFinite {
        let local = Int64(date.timeIntervalSince1970.rounded(.down))
        date += Double(zone.instant(ofLocal: local) - local)
      }
      set(node, .date, double: date.timeIntervalSinceReferenceDate)
    case .time, .duration:
      let attoseconds = FixedDecimal(mantissa: value, scale: type.scale).mantissa(places: 18)
      set(node, .duration, bits: attoseconds ?? 0)
    default: set(node, .number, bits: value, scale: type.scale)
    }
  }

  /// A map as a list of keys and values, which is how a dictionary with other keys than strings and
  /// integers decodes.
  func alternating(_ map: Int32) -> Int32 {
    let list = add()
    self[list].kind = .list
    let entries = children(of: map).flatMap { child in
      let key = add()
      self[key].kind = .text
      self[key].bytes = self[child].name
      self[key].isUntyped = true
      let value = add()
      self[value] = self[child]
      return [key, value]
    }
    setChildren(of: list, to: entries)
    return list
  }
}

// MARK: Writing

extension ValueTree {
  func write(nested node: Int32?, _ shape: ValueShape, into output: inout [UInt8]) throws {
    guard let node, self[node].kind != .null else { return output.append(0) }
    output.append(1)
    switch (shape, self[node].kind) {
    case (.scalar(let type), _) where type.layout == CYC_FLOAT:
      output.append(word: try float(node).bitPattern)
    case (.scalar(let type), _) where type.layout == CYC_EXACT:
      output.append(zigzag: try exact(node, as: type))
    case (.scalar, .text), (.scalar, .binary): output.append(counted: bytes(self[node].bytes))
    case (.json, _):
      var text: [UInt8] = []
      try writeJSON(node, printsDurations: true, into: &text)
      output.append(counted: text.rawSpan)
    case (.record(let members), .record):
      try forEachMember(of: node, members) {
        try write(nested: $0, members[$1].shape, into: &output)
      }
    case (.list(let element), .list):
      try forEachChild(of: node) {
        output.append(1)
        try write(nested: $0, element, into: &output)
      }
      output.append(0)
    case (.map(let key, let value), .record):
      try forEachChild(of: node) { child in
        let name = add()
        self[name].kind = .text
        self[name].bytes = self[child].name
        self[name].isUntyped = true
        output.append(1)
        try write(nested: name, key, into: &output)
        try write(nested: child, value, into: &output)
      }
      output.append(0)
    default: throw unlike(node)
    }
  }

  /// Calls `body` with the node and the index of each member of a shape.
  func forEachMember(
    of node: Int32, _ members: [(name: String, shape: ValueShape)],
    _ body: (Int32?, Int) throws -> Void
  ) throws {
    var left = self[node].count
    for index in members.indices {
      let child = member(members[index].name, of: node)
      if child != nil { left -= 1 }
      try body(child, index)
    }
    guard left == 0, self[node].kind == .record || self[node].kind == .null else {
      throw unlike(node)
    }
  }

  func unlike(_ node: Int32) -> MapReduceError {
    MapReduceError(
      .output,
      "\(excerpt(of: node))\(place(of: node)) does not have the shape that its type's init(from:) reads"
    )
  }

  func float(_ node: Int32) throws -> Double {
    guard let value = self[node].kind == .float ? self[node].double : double(node) else {
      throw unlike(node)
    }
    return value
  }

  /// A value in the unit of a type of `CYC_EXACT`. Only dates and durations are rounded.
  func exact(_ node: Int32, as type: StoredType) throws -> Int128 {
    var (value, limit): (Int128?, UInt128) = (nil, 1 << 63)
    switch (type.kind, self[node].kind) {
    case (.boolean, .boolean): return self[node].bits
    case (.timestamp, .date):
      if self[node].double.isInfinite {
        return self[node].double < 0 ? -Column.forever : Column.forever
      }
      value = Date(timeIntervalSinceReferenceDate: self[node].double).microseconds
    case (.date, .text):
      guard let day = Day(string(self[node].bytes)) else { throw unlike(node) }
      return day.isInfinite
        ? Int128(day.daysSince1970.signum()) * Column.forever : Int128(day.daysSince1970)
    case (.duration, .duration):
      let (whole, rest) = self[node].bits.quotientAndRemainder(dividingBy: 1_000_000_000)
      value = whole + rest / 500_000_000
    case (.decimal, _):
      value = fixed(node)?.mantissa(places: type.scale)
      limit = 99_999_999_999_999_999_999_999_999_999_999_999_999
    case (.integer, _), (.unsigned, _):
      value = fixed(node)?.mantissa(places: 0)
      limit = 1 << 64
    default: throw unlike(node)
    }
    if let value, value.magnitude <= limit { return value }
    let mayRound = type.kind == .decimal && fixed(node) != nil
    let advice = mayRound ? "; round it, or choose other decimalPlaces" : ""
    throw MapReduceError(
      .output, "\(excerpt(of: node))\(place(of: node)) does not fit \(type)\(advice)")
  }
}
