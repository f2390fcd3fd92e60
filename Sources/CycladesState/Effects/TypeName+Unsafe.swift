internal import CCycladesTypes

/// The qualified name of a Swift type, such as `Shop.Order.Created`.
///
/// The runtime identifies the scope of a private or local type only by an address. Here that is `$`
/// and an offset, which holds for one build of the program.
struct TypeName: Hashable, Sendable {
  let exact: String

  init(exact: String) { self.exact = exact }

  init(_ type: Any.Type) {
    let parts = String(reflecting: type).split(separator: "(unknown context at $")
    exact = parts.dropFirst().reduce(String(parts[0])) { name, part in
      let address = part.prefix { $0 != ")" }
      let offset = cyc_type_base() &- (UInt(address, radix: 16) ?? 0)
      return name + "$" + String(offset, radix: 16) + part.dropFirst(address.count + 1)
    }
  }

  /// Without the scopes, so the same in every build.
  var stable: String {
    exact.split(separator: ".").filter { $0.first != "$" }.joined(separator: ".")
  }

  /// The dotted names that it consists of, which are several for a generic type.
  var parts: [Substring] {
    stable.split { "<>(),: ".contains($0) }.filter { $0.contains(".") }
  }

  /// Its components without the modules.
  var path: [Substring] {
    parts.flatMap { $0.split(separator: ".", omittingEmptySubsequences: false).dropFirst() }
  }

  var isGeneric: Bool { exact.contains("<") }

  /// The types of this program whose last name is that of `name`, except generic ones.
  static func linkedTypes(like name: some StringProtocol) -> [Any.Type] {
    unsafe String(name.split(separator: ".").last ?? "").withCString { name in
      (0..<cyc_type_count()).compactMap { index in
        unsafe cyc_type_named(index, name).map { unsafe unsafeBitCast($0, to: Any.Type.self) }
      }
    }
  }
}
