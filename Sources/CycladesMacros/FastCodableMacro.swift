#if Macros
  import SwiftSyntax
  import SwiftSyntaxBuilder
  import SwiftSyntaxMacros

  /// Expands `@FastCodable`.
  ///
  /// A struct gets its members in an extension, so that it keeps its memberwise initializer. An enum
  /// gets them in its body, where the types of its associated values are in scope.
  struct FastCodableMacro: ExtensionMacro, MemberMacro {
    static func expansion(
      of node: AttributeSyntax, attachedTo declaration: some DeclGroupSyntax,
      providingExtensionsOf type: some TypeSyntaxProtocol, conformingTo missing: [TypeSyntax],
      in context: some MacroExpansionContext
    ) throws -> [ExtensionDeclSyntax] {
      let writer = ConformanceWriter(try Shape(declaration))
      let added = missing.contains { $0.baseName == "FastCodable" } ? ": FastCodable" : ""
      let head = "extension \(type.trimmed)\(added)"
      let body = declaration.is(EnumDeclSyntax.self) ? "" : writer.members.joined(separator: "\n\n")
      return [try ExtensionDeclSyntax("\(raw: head) {\n\(raw: body)\n}")]
    }

    static func expansion(
      of node: AttributeSyntax, providingMembersOf declaration: some DeclGroupSyntax,
      conformingTo missing: [TypeSyntax], in context: some MacroExpansionContext
    ) -> [DeclSyntax] {
      // The other role reports errors.
      guard declaration.is(EnumDeclSyntax.self), let shape = try? Shape(declaration) else {
        return []
      }
      return ConformanceWriter(shape).members.map { "\(raw: $0)" }
    }
  }
#endif
