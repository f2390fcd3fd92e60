import CycladesPaxos
import CycladesState

/// The state of the built-in actor that grants one value of a unique index to one owner at a time.
///
/// A run takes the claim before it commits, and so may never commit. A claim therefore says only who
/// *may* have the value, and a `ClaimInquiry` tells whether it does.
struct UniqueClaim: Codable, Sendable {
  let type: ExactString
  let key: ExactString
  /// New with each grant, so that an answer about an earlier one cannot end it.
  let generation: UInt64

  var owner: ActorAddress { ActorAddress(type: type.text, key: key.text) }

  static let typeName = "#unique"

  /// Its key is a hash of the entry.
  static func actor(for entry: [UInt8]) -> ActorAddress {
    let hash = WireHeader.checksum(ofBody: entry.rawSpan, cluster: 0)
    return ActorAddress(
      type: typeName, key: String(hash.high, radix: 16) + "-" + String(hash.low, radix: 16))
  }

  /// Reads an owner's state in the owner's shard, but in a turn of its own. It is never stored.
  static func witness(of owner: ActorAddress) -> ActorAddress {
    ActorAddress(type: typeName, key: owner.key)
  }
}

/// The built-in methods of indexes. Each call has one argument, which is this value.
enum IndexCall: Codable, Sendable {
  /// To a claim. Grants it if it is free, is the owner's, or is still at the generation that it replaces.
  /// Gives the `UniqueClaim` of another owner, or `nil`.
  case take(type: ExactString, key: ExactString, replacing: UInt64?)
  /// To a claim, which asks its owner to `verify`.
  case check
  /// To a claim.
  case release(generation: UInt64)
  /// To an owner, until cluster version 9. Gives whether it has the value.
  case holds(claim: String)
  /// To an owner's `witness`. Gives whether the owner's committed state has the value.
  case hasCommitted(type: ExactString, entry: [UInt8])
  /// To an owner, which releases a claim whose value it does not have.
  case verify(claim: String, generation: UInt64)
  /// To any actor, whose entries it brings up to date. Gives its `IndexFailure`s, if it has any.
  case visit(reclaims: Bool)

  static let method = "#index"

  // Strings and numbers always encode.
  var invocation: Invocation {
    Invocation(method: Self.method, arguments: Arguments([try! SmallBytes(encoding: self)]))
  }
}
