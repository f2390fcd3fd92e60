// `StatusReport` is declared below this library, because apps use it too.
@_exported public import CycladesOperations
