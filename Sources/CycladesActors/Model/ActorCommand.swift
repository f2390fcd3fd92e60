import CycladesOperations
import CycladesState

/// A message on its way to an actor.
struct Envelope: Sendable {
  var actor: ActorAddress
  var invocation: Invocation

  /// The size of its encoding.
  var byteCount: Int {
    8 + actor.type.utf8.count + actor.key.utf8.count + invocation.encodedByteCount
  }

  func append(to output: inout Reply) {
    actor.append(to: &output)
    invocation.append(to: &output)
  }
}

extension Envelope {
  init(from input: inout ByteReader) throws {
    self.init(actor: try ActorAddress(from: &input), invocation: try Invocation(from: &input))
  }
}

// An address is not `Codable`, because that would make references to actors `Codable` too.
extension Envelope: Codable {
  init(from decoder: any Decoder) throws {
    var list = try decoder.unkeyedContainer()
    actor = ActorAddress(path: try list.decode(ExactString.self))
    invocation = try list.decode(Invocation.self)
  }

  func encode(to encoder: any Encoder) throws {
    var list = encoder.unkeyedContainer()
    try list.encode(actor.path)
    try list.encode(invocation)
  }
}

/// A run of a message that has failed.
struct MessageFailure: Sendable {
  var actor: ActorAddress
  var number: UInt64
  /// The message is set aside after this many failures of the same kind.
  var countMax: UInt64
  var flags: Flags
  var reason: String

  struct Flags: OptionSet {
    let rawValue: UInt8

    static var crash: Self { Self(rawValue: 1) }
    /// The message keeps the reason and the time. It and the flag below need cluster version 9.
    static var keepsCause: Self { Self(rawValue: 2) }
    /// The run does not count as an attempt.
    static var excused: Self { Self(rawValue: 4) }
  }
}

/// The commands of an `ActorShard`. Their bytes are stored in logs.
package struct ActorCommand: Sendable {
  enum Kind {
    /// Begins an epoch, and returns it. Activations of earlier ones can no longer commit.
    case claim
    /// A `Commit` in format 1, whose result it returns. It is only replayed.
    case commit([UInt8])
    /// Returns `FullMailboxes`.
    case deliver(Delivery)
    case fire(timer: String, Envelope)
    /// Begins format 2, which the kinds below need.
    case upgrade(shardCount: UInt32)
    case fail(MessageFailure)
    /// Retries or discards a set-aside message, and returns whether it was there.
    case resolve(UInt64, retries: Bool)
    /// Removes delivered messages from the outbox.
    case acknowledge(target: UInt32, through: UInt64)
    /// The records of a leader: `Commit`s, deliveries, failures and acknowledgements.
    case batch(epoch: UInt64, records: [UInt8])
    /// Removes a `StateUpload` that was abandoned.
    case dropUpload(ActorAddress)
    /// Moves the buffered states and idempotency keys into a run. It and the kinds below are records of
    /// a batch, and need cluster version 8.
    case seal(compacts: Bool)
    /// Returns a digest of those buffered rows.
    case audit
    /// A part of the state of the next commit.
    case stage([UInt8])
    /// Replaces a state with its own row, which ends the chain of its deltas. From cluster version 9 on, an
    /// empty one stands for the staged bytes.
    case rebase(name: [UInt8], row: [UInt8])
    case catalog(IndexCatalog.Change)
    /// Returns whether the archiver has the lease. It is a command of its own.
    case archive(ArchiveRenewal)
    /// Adds a deleted actor to the `Erasures`. It and the kinds below need cluster version 9.
    case erase(ActorAddress)
    case overwriteKeys(Erasures.Step)
    case rename(RenamedMethods)

    /// A claim that is refused unless the shard is still at `epoch`. It returns nothing.
    static func conditionalClaim(after epoch: UInt64) -> Kind {
      .batch(epoch: epoch, records: Reply.bytes(ActorCommand(.claim).append))
    }
  }

  let kind: Kind

  init(_ kind: Kind) { self.kind = kind }

  func append(to output: inout Reply) {
    switch kind {
    case .claim: output.append(UInt8(0))
    case .commit(let bytes):
      output.append(Commit.kind)
      output.append(contentsOf: bytes)
    case .deliver(let delivery):
      output.append(UInt8(2))
      delivery.append(to: &output)
    case .fire(let timer, let envelope):
      output.append(UInt8(3))
      output.append(field: timer)
      envelope.append(to: &output)
    case .upgrade(let shardCount):
      output.append(UInt8(4))
      output.append(littleEndian: shardCount)
    case .fail(let failure):
      output.append(UInt8(5))
      failure.actor.append(to: &output)
      output.append(littleEndian: failure.number)
      output.append(littleEndian: failure.countMax)
      output.append(failure.flags.rawValue)
      output.append(field: failure.reason)
    case .resolve(let number, let retries):
      output.append(UInt8(6))
      output.append(littleEndian: number)
      output.append(UInt8(retries ? 1 : 0))
    case .acknowledge(let target, let index):
      output.append(UInt8(7))
      output.append(littleEndian: target)
      output.append(littleEndian: index)
    case .batch(let epoch, let records):
      output.append(UInt8(8))
      output.append(littleEndian: epoch)
      output.append(contentsOf: records)
    case .dropUpload(let upload):
      output.append(UInt8(9))
      upload.append(to: &output)
    case .seal(let compacts):
      output.append(UInt8(11))
      output.append(UInt8(compacts ? 1 : 0))
    case .audit: output.append(UInt8(12))
    case .stage(let part):
      output.append(UInt8(13))
      output.append(field: part)
    case .rebase(let name, let row):
      output.append(UInt8(14))
      output.append(field: name)
      output.append(field: row)
    // These consist of strings and numbers, which always encode.
    case .catalog(let change):
      output.append(UInt8(16))
      output.append(field: try! SmallBytes(encoding: change))
    case .archive(let renewal):
      output.append(UInt8(17))
      output.append(field: try! SmallBytes(encoding: renewal))
    case .erase(let actor):
      output.append(UInt8(18))
      actor.append(to: &output)
    case .overwriteKeys(let step):
      output.append(UInt8(19))
      output.append(field: try! SmallBytes(encoding: step))
    case .rename(let methods):
      output.append(UInt8(20))
      output.append(field: try! SmallBytes(encoding: methods))
    }
  }

  init(decoding bytes: RawSpan) throws {
    var input = ByteReader(bytes)
    try self.init(kind: input.number(), from: &input)
  }

  init(kind tag: UInt8, from input: inout ByteReader) throws {
    switch tag {
    case 0: kind = .claim
    case 1: kind = .commit(input.read(byteCount: input.remainingCount)!)
    case 2: kind = .deliver(try Delivery(from: &input))
    case 3: kind = .fire(timer: try input.text(), try Envelope(from: &input))
    case 4: kind = .upgrade(shardCount: try input.number())
    case 5:
      kind = .fail(
        try MessageFailure(
          actor: ActorAddress(from: &input), number: input.number(),
          countMax: input.number(), flags: .init(rawValue: input.number()), reason: input.text()))
    case 6: kind = try .resolve(input.number(), retries: input.number(UInt8.self) != 0)
    case 7: kind = try .acknowledge(target: input.number(), through: input.number())
    case 8:
      kind = .batch(
        epoch: try input.number(), records: input.read(byteCount: input.remainingCount)!)
    case 9: kind = .dropUpload(try ActorAddress(from: &input))
    case 11: kind = .seal(compacts: try input.number(UInt8.self) != 0)
    case 12: kind = .audit
    case 13: kind = .stage(try input.field())
    case 14: kind = try .rebase(name: input.field(), row: input.field())
    case 16: kind = .catalog(try input.smallField().decoded())
    case 17: kind = .archive(try input.smallField().decoded())
    case 18: kind = .erase(try ActorAddress(from: &input))
    case 19: kind = .overwriteKeys(try input.smallField().decoded())
    case 20: kind = .rename(try input.smallField().decoded())
    case let other: throw ReplicationError(.incompatibleVersion, "the kind \(other) is unknown")
    }
  }

  /// The bytes to propose. They are urgent, so that the backlog of a relay that format 1 has
  /// registered holds up none of them.
  func encoded(key: IdempotencyKey? = nil) -> [UInt8] {
    Reply.bytes { output in
      if var key {
        key.keepsFailure = false
        ExtendedCommand.keyed(key).append(to: &output)
      }
      ExtendedCommand.urgent.append(to: &output)
      CommandCoder<ActorShard>.appendPrefix(to: &output)
      append(to: &output)
    }
  }
}
