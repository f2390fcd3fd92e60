import CycladesOperations
import CycladesState

extension ArchiveRenewal {
  /// The name under which it travels as a call to `ActorAddress.shard`.
  static let method = "archive"

  // Numbers always encode.
  var invocation: Invocation {
    Invocation(method: Self.method, arguments: Arguments([try! SmallBytes(encoding: self)]))
  }
}
