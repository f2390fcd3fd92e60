internal import FoundationEssentials

// Nothing tells a type's own `Codable` methods from those of the compiler, so they are tried on samples.
extension RecordColumns {
  /// Why a job would read or write other values than the record's `Codable` methods do, if a sample shows that.
  func disagreement<Record: PlainRecord>(with _: Record.Type) -> String? {
    guard var sample = ShapeProbe.placeholder(of: Record.self) else { return nil }
    let (tree, scratch) = (ValueTree(), ValueTree())
    func bytes(of property: Property, in record: Record) -> [UInt8]? {
      func open<Value: Codable>(_: Value.Type) -> [UInt8]? {
        let value = unsafe withUnsafeBytes(of: record) {
          unsafe $0.load(fromByteOffset: property.offset, as: Value.self)
        }
        guard let node = try? scratch.replace(with: value), scratch[node].kind != .null else {
          return nil
        }
        return scratch.packed(node)
      }
      return open(property.type)
    }
    let scalars = properties.filter { $0.leaf != nil }
    for sign in [1, -1] {
      unsafe withUnsafeMutablePointer(to: &sample) { record in
        for (index, property) in scalars.enumerated() {
          unsafe property.leaf?.store(sample: sign * (3 + index % 100), in: record)
        }
      }
      guard let node = try? tree.replace(with: sample), tree[node].kind == .record else { continue }
      let copy = try? tree.decode(Record.self, at: node)
      for property in scalars {
        let own = bytes(of: property, in: sample)
        let member = tree.member(property.name, of: node).flatMap {
          tree[$0].kind == .null ? nil : $0
        }
        if member.map(tree.packed) != own {
          return "its CodingKeys or its encode(to:) give the column \(property.name) another value"
        }
        if let copy, bytes(of: property, in: copy) != own {
          return "its init(from:) gives the property \(property.name) another value"
        }
      }
      if copy == nil, scalars.count == properties.count {
        return "its init(from:) refuses some values"
      }
    }
    return nil
  }
}

extension Leaf {
  /// Replaces a placeholder. An optional is nil for a negative number.
  fileprivate func store(sample number: Int, in value: UnsafeMutableRawPointer) {
    if isOptional, number < 0 { return unsafe storeNil(in: value) }
    switch kind {
    case .signed, .unsigned: unsafe store(bits: UInt64(truncatingIfNeeded: number), in: value)
    case .double: unsafe store(Double(number) / 8, in: value)
    case .float: unsafe store(Float(number) / 8, in: value)
    case .date: unsafe store(Date(timeIntervalSince1970: 1000.5 * Double(number)), in: value)
    case .day: unsafe store(Day(daysSince1970: number), in: value)
    case .duration: unsafe store(Duration.milliseconds(number), in: value)
    case .decimal:
      unsafe store(Decimal(FixedDecimal(mantissa: Int128(number), scale: 3)), in: value)
    case .fixedDecimal: unsafe store(FixedDecimal(mantissa: Int128(number), scale: 3), in: value)
    case .string: unsafe store(" Ab \(number) ", in: value)
    case .uuid: unsafe store(UUID(), in: value)
    case .boolean, .enumeration:
      unsafe store(UInt8((number + 128 + (number < 0 ? 1 : 0)) % caseCount), in: value)
    }
  }
}
