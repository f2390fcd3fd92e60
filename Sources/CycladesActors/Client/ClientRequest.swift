import CycladesOperations
import CycladesState

/// What a client asks of `NodeService.actors`. The answer is an encoded `CallResult`.
enum ClientRequest {
  case hello
  case call(Request, CallIdentity, shard: UInt32)
  /// These two give a `NodesAnswer`.
  case nodes
  case remove(NodeID)
  /// Gives a `LeadersAnswer`. Release 0.5.0 refuses it.
  case leaders

  struct LeadersAnswer: Codable {
    /// The one that answers.
    var node: UInt32
    var groupCount: Int
    /// By shard, 0 for none; `nil` while a node runs an earlier release.
    var leaders: [UInt32]?
    var addresses: [UInt32: String] = [:]
  }

  struct NodesAnswer: Codable {
    var nodes: [UInt32] = []
    var failure: String?
    var isUnknown = false
  }

  /// With the service's byte.
  var query: [UInt8] {
    Reply.bytes { output in
      output.append(NodeService.actors.rawValue)
      switch self {
      case .hello: output.append(UInt8(0))
      case .call(let request, let identity, let shard):
        output.append(UInt8(1))
        output.append(littleEndian: shard)
        identity.append(to: &output)
        request.actor.append(to: &output)
        request.invocation.append(to: &output)
        output.append(list: request.trace) {
          $1.append(field: $0.key)
          $1.append(field: $0.value)
        }
      case .nodes: output.append(UInt8(2))
      case .leaders: output.append(UInt8(4))
      case .remove(let node):
        output.append(UInt8(3))
        output.append(littleEndian: node.rawValue)
      }
    }
  }

  /// Reads what follows the service's byte.
  init(decoding bytes: [UInt8]) throws {
    var input = ByteReader(bytes.rawSpan)
    switch try input.number(UInt8.self) {
    case 0: self = .hello
    case 1:
      let shard = try input.number(UInt32.self)
      let identity = try CallIdentity(from: &input)
      var request = try Request(
        actor: ActorAddress(from: &input), invocation: Invocation(from: &input))
      for _ in try input.listIndices() {
        let name = try input.text()
        request.trace[name] = try input.text()
      }
      self = .call(request, identity, shard: shard)
    case 2: self = .nodes
    case 3: self = .remove(NodeID(try input.number(UInt32.self)))
    case 4: self = .leaders
    case let kind:
      throw ReplicationError(
        .incompatibleVersion, "the kind \(kind) is unknown; upgrade all nodes before their clients")
    }
  }
}
