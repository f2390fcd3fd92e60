internal import CCycladesMethods
import Glibc

/// A distributed method of this program.
///
/// The compiler identifies it by a symbol that includes its module and all its types. Nodes and
/// stored messages use its plain name instead, which survives changes to those.
struct LinkedMethod {
  let symbol: String
  /// The qualified name of its actor type.
  let owner: String
  /// With its labels, as in `add(_:count:)`.
  let name: String
  let isGeneric: Bool
  let hasResult: Bool

  static let all: [LinkedMethod] = (0..<cyc_method_count()).compactMap { index in
    guard let signature = unsafe cyc_method_signature(index) else { return nil }
    defer { unsafe free(signature) }
    return unsafe LinkedMethod(
      symbol: String(cString: cyc_method_symbol(index)), signature: String(cString: signature))
  }

  /// Parses a signature such as `distributed thunk App.Cart.add(_: Swift.String, count: Swift.Int)`.
  init?(symbol: String, signature: String) {
    let text = Self.plain(signature).trimmingPrefix("distributed thunk ")
    let path = text.prefix { $0 != "(" && $0 != "<" && $0 != " " }
    guard let dot = path.lastIndex(of: ".") else { return nil }
    self.symbol = symbol
    isGeneric = text[path.endIndex...].first == "<"
    hasResult = !text.hasSuffix("-> ()")
    owner = String(path[..<dot])
    let labels = Self.parameters(in: text.drop { $0 != "(" }).map { parameter in
      let label = parameter.drop { $0 == " " }.prefix { $0 != ":" && $0 != "." && $0 != "(" }
      return (parameter[label.endIndex...].first == ":" ? label : "_") + ":"
    }
    name = "\(path[dot...].dropFirst())(\(labels.joined()))"
  }

  /// Splits the list that begins `text` at its own commas.
  private static func parameters(in text: Substring) -> [Substring] {
    var (found, depth, start) = ([Substring](), 0, text.dropFirst().startIndex)
    for index in text.indices {
      if "(<[".contains(text[index]) { depth += 1 }
      if ")>]".contains(text[index]) { depth -= 1 }
      guard depth == 0 || depth == 1 && text[index] == "," else { continue }
      if start < index { found.append(text[start..<index]) }
      if depth == 0 { break }
      start = text.index(after: index)
    }
    return found
  }

  /// Removes the marks of extensions and of private types, which types and symbols spell differently.
  static func plain(_ name: String) -> String {
    var text = name
    for (opening, closing) in [("(extension in ", "):"), ("(unknown context at ", ").")] {
      while let start = text.firstRange(of: opening),
        let end = text[start.upperBound...].firstRange(of: closing)
      {
        text.removeSubrange(start.lowerBound..<end.upperBound)
      }
    }
    // As in `App.(Cart in _0123ABCD).add`.
    while let mark = text.firstRange(of: " in _"),
      let open = text[..<mark.lowerBound].lastIndex(of: "("),
      let close = text[mark.upperBound...].firstIndex(of: ")")
    {
      text.replaceSubrange(open...close, with: text[open..<mark.lowerBound].dropFirst())
    }
    return text
  }
}
