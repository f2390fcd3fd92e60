#if Macros
  import SwiftParser
  import SwiftSyntax
  import SwiftSyntaxMacros

  /// A stored property, or an associated value.
  struct Field {
    /// The name in Swift, without backticks, and the name in the encoding.
    let name: String
    var key = ""
    /// An expression for its type.
    let type: String
    /// The variable that holds it in generated code.
    let variable: String
    /// The label of an associated value.
    var label: String?
  }

  /// The fields of a struct or of an enum's case, or the cases of an enum.
  struct Record {
    var fields: [Field]
    /// The name of its `CodingKey` type, and whether the user has declared that.
    let keyType: String
    var hasKeyType = false

    /// The order of the encoding: shorter names first, then by bytes.
    var sortedFields: [Field] {
      fields.sorted { a, b in
        a.key.utf8.count == b.key.utf8.count
          ? a.key.utf8.lexicographicallyPrecedes(b.key.utf8) : a.key.utf8.count < b.key.utf8.count
      }
    }
  }

  /// What synthesized `Codable` would make of a declaration.
  enum Shape {
    case rawValue
    case structure(Record)
    /// A payload for each case, in the same order.
    case enumeration(cases: Record, payloads: [Record])

    init(_ declaration: some DeclGroupSyntax) throws {
      guard declaration.is(StructDeclSyntax.self) || declaration.is(EnumDeclSyntax.self) else {
        throw refusal("a class, an actor or a protocol", "use a struct or an enum")
      }
      let members = Members(all: declaration.memberBlock.members.map(\.decl))
      try members.check()
      if members.hasRawValue(inheriting: declaration.inheritanceClause) {
        self = .rawValue
      } else if declaration.is(StructDeclSyntax.self) {
        self = .structure(try members.properties())
      } else {
        let cases = members.of(EnumCaseDeclSyntax.self).flatMap(\.elements)
        if cases.isEmpty { throw refusal("an enum without cases", "add a case") }
        let fields = cases.map { Field(name: $0.name.bare, type: "", variable: "") }
        self = try .enumeration(
          cases: members.record(fields, keyedBy: "CodingKeys"), payloads: cases.map(members.payload)
        )
      }
    }
  }

  private func refusal(_ subject: String, _ advice: String) -> MacroExpansionErrorMessage {
    MacroExpansionErrorMessage("@FastCodable cannot encode \(subject); \(advice)")
  }

  /// The declarations in a type's body.
  private struct Members {
    let all: [DeclSyntax]

    private static let useCodable = "use plain Codable for this type"

    func of<Kind: DeclSyntaxProtocol>(_ kind: Kind.Type) -> [Kind] {
      all.compactMap { $0.as(kind) }
    }

    /// Whether the standard library codes the type as its raw value.
    func hasRawValue(inheriting clause: InheritanceClauseSyntax?) -> Bool {
      let integers = ["", "8", "16", "32", "64", "128"].flatMap { ["Int\($0)", "UInt\($0)"] }
      var types = clause?.inheritedTypes.map(\.type.baseName) ?? []
      if types.contains("RawRepresentable") || types.contains("OptionSet") {
        let property = of(VariableDeclSyntax.self).flatMap(\.bindings).first {
          $0.pattern.trimmedDescription == "rawValue"
        }
        types.append(property?.typeAnnotation?.type.baseName ?? "")
      }
      return types.contains(where: (integers + ["String", "Bool", "Float", "Double"]).contains)
    }

    func check() throws {
      let signatures =
        of(InitializerDeclSyntax.self).map(\.signature)
        + of(FunctionDeclSyntax.self).filter { $0.name.text == "encode" }.map(\.signature)
      for parameters in signatures.map(\.parameterClause.parameters) where parameters.count == 1 {
        let parameter = parameters.map { "\($0.firstName.text): \($0.type.baseName)" }[0]
        if parameter == "from: Decoder" || parameter == "to: Encoder" {
          throw refusal("a type with its own init(from:) or encode(to:)", Self.useCodable)
        }
      }
      if of(TypeAliasDeclSyntax.self).contains(where: { $0.name.text.hasSuffix("CodingKeys") }) {
        throw refusal("a type whose CodingKeys is a type alias", "declare the enum in its body")
      }
      for clause in of(IfConfigDeclSyntax.self).flatMap(\.clauses) {
        let inner = Members(
          all: clause.elements?.as(MemberBlockItemListSyntax.self)?.map(\.decl) ?? [])
        try inner.check()
        guard inner.of(EnumCaseDeclSyntax.self).isEmpty, try inner.properties().fields.isEmpty
        else {
          throw refusal("a stored property or a case inside #if", Self.useCodable)
        }
      }
    }

    func properties() throws -> Record {
      let keys = try keys(of: "CodingKeys")
      var fields: [Field] = []
      for variable in of(VariableDeclSyntax.self)
      where !variable.modifiers.contains(where: { ["static", "lazy"].contains($0.name.text) }) {
        for binding in variable.bindings where binding.isStored {
          guard let name = binding.pattern.as(IdentifierPatternSyntax.self)?.identifier.bare else {
            throw refusal(
              "the pattern \(binding.pattern.trimmed)", "declare one property at a time")
          }
          if let keys, keys[name] == nil { continue }
          try check(binding, named: name, in: variable)
          let type = "FastField.type(of: { (root: Self) in root.`\(name)` })"
          fields.append(Field(name: name, type: type, variable: "self.`\(name)`"))
        }
      }
      return try record(fields, keyedBy: "CodingKeys")
    }

    private func check(
      _ binding: PatternBindingSyntax, named name: String, in variable: VariableDeclSyntax
    ) throws {
      let attributes = variable.attributes.compactMap {
        $0.as(AttributeSyntax.self)?.attributeName.baseName
      }
      if let wrapper = attributes.first(where: { !["available", "usableFromInline"].contains($0) })
      {
        throw refusal("'\(name)', which has the property wrapper @\(wrapper)", Self.useCodable)
      }
      if variable.bindingSpecifier.text == "let", binding.initializer != nil {
        throw refusal(
          "'\(name)', a constant that could not be decoded",
          "make it a var or static, or leave it out of CodingKeys")
      }
      try check(binding.typeAnnotation?.type, of: name)
    }

    private func check(_ type: TypeSyntax?, of name: String) throws {
      guard let type else { return }
      if type.is(FunctionTypeSyntax.self) || type.is(SomeOrAnyTypeSyntax.self)
        || type.as(TupleTypeSyntax.self)?.elements.count ?? 1 != 1
      {
        throw refusal(
          "'\(name)', whose type \(type.trimmed) is not Codable", "use a struct or an enum")
      }
    }

    func payload(of element: EnumCaseElementSyntax) throws -> Record {
      let name = element.name.bare
      let fields = try (element.parameterClause?.parameters ?? []).enumerated().map {
        index, value in
        let label = value.firstName.flatMap { $0.text == "_" ? nil : $0.bare }
        try check(value.type, of: name)
        return Field(
          name: label ?? "_\(index)",
          type: "(\(value.type.trimmed)).self",
          variable: "value\(index)", label: label)
      }
      return try record(
        fields, keyedBy: name.prefix(1).uppercased() + name.dropFirst() + "CodingKeys")
    }

    /// Gives the fields their names in the encoding.
    func record(_ fields: [Field], keyedBy keyType: String) throws -> Record {
      let keys = try keys(of: keyType)
      var record = Record(fields: fields, keyType: keyType, hasKeyType: keys != nil)
      for (index, field) in fields.enumerated() {
        guard let key = keys == nil ? field.name : keys?[field.name] else {
          throw refusal("'\(field.name)', which \(keyType) leaves out", Self.useCodable)
        }
        record.fields[index].key = key
      }
      return record
    }

    /// The string value of each case of a `CodingKey` enum; `nil` if the body does not declare it.
    private func keys(of type: String) throws -> [String: String]? {
      guard let keys = of(EnumDeclSyntax.self).first(where: { $0.name.text == type }) else {
        return nil
      }
      var result: [String: String] = [:]
      for member in keys.memberBlock.members {
        guard let cases = member.decl.as(EnumCaseDeclSyntax.self) else {
          throw refusal("a type whose \(type) has more than cases", Self.useCodable)
        }
        for element in cases.elements {
          let literal = element.rawValue?.value.as(StringLiteralExprSyntax.self)
          result[element.name.bare] = literal?.representedLiteralValue ?? element.name.bare
        }
      }
      return result
    }
  }

  extension TokenSyntax {
    fileprivate var bare: String { text.filter { $0 != "`" } }
  }

  extension TypeSyntax {
    /// `Decoder` for `any Swift.Decoder`.
    var baseName: String { lastToken(viewMode: .sourceAccurate)?.text ?? "" }
  }

  extension PatternBindingSyntax {
    fileprivate var isStored: Bool {
      guard case .accessors(let accessors) = accessorBlock?.accessors else {
        return accessorBlock == nil
      }
      return accessors.allSatisfy { ["willSet", "didSet"].contains($0.accessorSpecifier.text) }
    }
  }
#endif
