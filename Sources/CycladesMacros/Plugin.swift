#if Macros
  import SwiftCompilerPlugin
  import SwiftSyntaxMacros

  @main
  struct Plugin: CompilerPlugin {
    let providingMacros: [any Macro.Type] = [FastCodableMacro.self]
  }
#else
  /// A root package builds all its targets, whichever traits are enabled.
  @main
  struct Plugin {
    static func main() {}
  }
#endif
