/// A value for a report: like `String(describing:)`, but short, without module names, and with
/// dictionaries and sets in sorted order, so that it reads the same in every process.
func describe(_ value: Any) -> String {
  let text = describe(value, depth: 0)
  return text.count > 300 ? text.prefix(300) + "..." : text
}

private func describe(_ value: Any, depth: Int) -> String {
  if depth > 8 { return "..." }
  let mirror = Mirror(reflecting: value)
  var parts: [String] { mirror.children.map { describe($0.value, depth: depth + 1) } }
  var fields: String {
    zip(mirror.children, parts).map { child, text in
      child.label.map { $0.hasPrefix(".") ? text : "\($0): \(text)" } ?? text
    }.joined(separator: ", ")
  }
  switch mirror.displayStyle {
  case .optional: return parts.first ?? "nil"
  case .collection: return "[\(parts.joined(separator: ", "))]"
  case .set: return "[\(parts.sorted().joined(separator: ", "))]"
  case .dictionary:
    let pairs = mirror.children.map { pair in
      Mirror(reflecting: pair.value).children.map { describe($0.value, depth: depth + 1) }
        .joined(separator: ": ")
    }
    return pairs.isEmpty ? "[:]" : "[\(pairs.sorted().joined(separator: ", "))]"
  case .tuple: return "(\(fields))"
  case _ where value is String: return String(reflecting: value)
  case _ where value is any CustomStringConvertible: return "\(value)"
  case .enum:
    guard let payload = mirror.children.first, let name = payload.label else { return ".\(value)" }
    let isTuple = Mirror(reflecting: payload.value).displayStyle == .tuple
    return isTuple ? ".\(name)\(parts[0])" : ".\(name)(\(parts[0]))"
  case .struct, .class: return "\(type(of: value))(\(fields))"
  default: return "\(value)"
  }
}
