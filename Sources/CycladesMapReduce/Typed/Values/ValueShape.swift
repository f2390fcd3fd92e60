/// The type of a column's values, with all that is nested in them.
indirect enum ValueShape {
  case scalar(StoredType)
  case list(ValueShape)
  case map(key: ValueShape, value: ValueShape)
  case record([(name: String, shape: ValueShape)])
  /// Values whose shape varies, such as enums with payloads. A column has them as JSON.
  case json
}

/// The shape of a nested column as `StoredType.detail` has it; see `visit_detail` in the Parquet
/// module.
extension ValueShape {
  private enum Form: Int { case scalar, record, list, map }

  private static let uuidAnnotation = 1

  init(_ type: StoredType) {
    guard type.kind == .nested else {
      self = .scalar(type)
      return
    }
    var numbers = type.detail.split(separator: " ").compactMap { Int($0) }[...]
    self.init(&numbers)
  }

  private init(_ numbers: inout ArraySlice<Int>) {
    func next() -> Int { numbers.popFirst() ?? 0 }
    func string() -> String { (0..<next()).map { _ in UInt8(truncatingIfNeeded: next()) }.text }
    let form = Form(rawValue: next())
    numbers = numbers.dropFirst(3)
    let type = StoredType(
      kind: .init(rawValue: Int32(next())) ?? .unsupported, width: next(), scale: next(),
      isUTC: next() != 0, zone: string())
    _ = string()
    let children = (0..<next()).map { _ in (name: string(), shape: ValueShape(&numbers)) }
    switch form {
    case .record: self = .record(children)
    case .list: self = .list(children[0].shape)
    case .map: self = .map(key: children[0].shape, value: children[1].shape)
    default: self = .scalar(type)
    }
  }

  /// The type of a Parquet column with these values.
  var storedType: StoredType {
    switch self {
    case .scalar(let type): type
    case .json: .text
    default: StoredType(kind: .nested, detail: numbers().map(String.init).joined(separator: " "))
    }
  }

  private func numbers(isRequired: Bool = false) -> [Int] {
    var (form, type) = (Form.scalar, StoredType(kind: .nested))
    var children: [(name: String, shape: ValueShape)] = []
    switch self {
    case .scalar, .json: type = storedType
    case .list(let element): (form, children) = (.list, [("element", element)])
    case .map(let key, let value): (form, children) = (.map, [("key", key), ("value", value)])
    case .record(let members): (form, children) = (.record, members)
    }
    var all = [form.rawValue, type.isUUID ? Self.uuidAnnotation : 0, isRequired ? 1 : 0, 0]
    all += [
      Int(type.kind.rawValue), type.width, type.scale, type.isUTC ? 1 : 0, 0, 0, children.count,
    ]
    for (name, shape) in children {
      all += [name.utf8.count] + name.utf8.map(Int.init)
      all += shape.numbers(isRequired: form == .map && name == "key")
    }
    return all
  }
}
