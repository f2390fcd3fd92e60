import CycladesPaxos

/// A change of one member.
struct MemberChange: Equatable {
  enum Action: UInt8 {
    /// Complete when the node votes.
    case add = 1
    /// Complete when the node is a member.
    case addLearner = 2
    case remove = 3
  }

  var action: Action
  var node: NodeID
  /// Where the node listens; empty for a removal.
  var address = ""
}

/// Asks the leader how far a change has come, and may permit it to propose the change.
struct ChangeRequest: Equatable {
  /// The same in all requests of one call.
  var id: UInt64
  var change: MemberChange
  /// The leader proposes the change only if this is the number of its membership. That keeps a
  /// delayed request from undoing a later change.
  var permit: UInt32?
}

/// The response to a `ChangeRequest`.
struct ChangeResponse: Equatable {
  enum State: UInt8 {
    /// `number` is the ID of the leader, or 0.
    case notLeader = 1
    /// Nothing was proposed, for a `reason` that may pass.
    case waiting = 2
    /// The change can be proposed to the membership with this `number`.
    case ready = 3
    /// The change is proposed, or partly in force.
    case underWay = 4
    /// The change is in force in the membership with this `number`.
    case done = 5
    /// Nothing was proposed, for a `reason` that stays.
    case refused = 6
  }

  var id: UInt64 = 0
  var state: State
  /// Whether the request had a permit.
  var hadPermit = false
  var number: UInt32 = 0
  var reason = ""
}

/// What `Replica`s tell each other outside the log, in broadcast frames.
///
/// ```
///   u8 version = 1  u8 kind, then
///   1 addresses:  { u32 node  u64 version  string } ...
///   2 request:    u64 id  u8 action  u32 node  u8 has permit  u32 permit  string address
///   3 response:   u64 id  u8 state  u8 had permit  u32 number  string reason
///   string:       u16 size  UTF-8
/// ```
///
/// Other versions and kinds are ignored.
enum ReplicaMessage: Equatable {
  case addresses([NodeID: AddressRecord])
  case request(ChangeRequest)
  case response(ChangeResponse)

  private static let version: UInt8 = 1

  var encoded: [UInt8] {
    var output = Reply()
    output.append(Self.version)
    switch self {
    case .addresses(let records):
      output.append(1)
      for (node, record) in records.sorted(by: { $0.key < $1.key }) {
        output.append(littleEndian: node.rawValue)
        output.append(littleEndian: record.version)
        output.append(sized: record.text)
      }
    case .request(let request):
      output.append(2)
      output.append(littleEndian: request.id)
      output.append(request.change.action.rawValue)
      output.append(littleEndian: request.change.node.rawValue)
      output.append(request.permit == nil ? 0 : 1)
      output.append(littleEndian: request.permit ?? 0)
      output.append(sized: request.change.address)
    case .response(let response):
      output.append(3)
      output.append(littleEndian: response.id)
      output.append(response.state.rawValue)
      output.append(response.hadPermit ? 1 : 0)
      output.append(littleEndian: response.number)
      output.append(sized: response.reason)
    }
    return output.bytes
  }

  /// `nil` if the bytes are malformed.
  init?(decoding bytes: RawSpan) {
    var input = ByteReader(bytes)
    guard input.read(UInt8.self) == Self.version else { return nil }
    switch input.read(UInt8.self) {
    case 1:
      var records: [NodeID: AddressRecord] = [:]
      while !input.isAtEnd {
        guard records.count < AddressBook.recordsMax, let node = input.read(UInt32.self), node > 0,
          let version = input.read(UInt64.self), version < 1 << 63,
          let text = input.readSizedString(), AddressRecord.isWellFormed(text)
        else { return nil }
        records[NodeID(node)] = AddressRecord(version: version, text: text)
      }
      self = .addresses(records)
    case 2:
      guard let id = input.read(UInt64.self),
        let action = input.read(UInt8.self).flatMap(MemberChange.Action.init),
        let node = input.read(UInt32.self), let hasPermit = input.read(UInt8.self),
        let permit = input.read(UInt32.self), let address = input.readSizedString(),
        action == .remove || node > 0 && AddressRecord.isWellFormed(address)
      else { return nil }
      let change = MemberChange(action: action, node: NodeID(node), address: address)
      self = .request(ChangeRequest(id: id, change: change, permit: hasPermit == 0 ? nil : permit))
    case 3:
      guard let id = input.read(UInt64.self),
        let state = input.read(UInt8.self).flatMap(ChangeResponse.State.init),
        let hadPermit = input.read(UInt8.self), let number = input.read(UInt32.self),
        let reason = input.readSizedString()
      else { return nil }
      self = .response(
        ChangeResponse(
          id: id, state: state, hadPermit: hadPermit != 0, number: number, reason: reason))
    default: return nil
    }
  }
}

extension ReplicaHost {
  func send(_ message: ReplicaMessage, to peer: NodeID) {
    let bytes = message.encoded
    notify(bytes.rawSpan, to: peer)
  }
}
