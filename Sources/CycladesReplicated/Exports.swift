// One import gives an app all the names that it needs. The lower modules are not re-exported whole,
// because their `Timer`, `Progress`, `Slice` and `Member` would clash with an app's other imports.
@_exported public import struct CycladesOperations.AppStatus
@_exported public import CycladesState
@_exported public import struct CycladesTransport.Secret
@_exported public import struct CycladesTransport.TLS
@_exported public import struct Logging.Logger
