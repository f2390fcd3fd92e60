import CycladesState

/// Messages from one shard for the mailboxes of another.
struct Delivery: Sendable {
  var source: UInt32
  var mailboxMax: UInt64
  var messages: [OutgoingMessage] = []
  /// The actors, beside the recipients, about whose mailboxes the sender asks.
  var watched: [ActorAddress] = []

  /// The name under which it travels as a call to `ActorAddress.shard`.
  static let method = "deliver"

  func append(to output: inout Reply) {
    output.append(littleEndian: source)
    output.append(littleEndian: mailboxMax)
    output.append(list: messages) {
      $1.append(littleEndian: $0.index)
      $0.envelope.append(to: &$1)
    }
    output.append(list: watched) { $0.append(to: &$1) }
  }
}

extension Delivery {
  init(from input: inout ByteReader) throws {
    try self.init(source: input.number(), mailboxMax: input.number())
    for _ in try input.listIndices() {
      messages.append(.init(index: try input.number(), envelope: try Envelope(from: &input)))
    }
    for _ in try input.listIndices() { watched.append(try ActorAddress(from: &input)) }
  }
}

/// The reply to a delivery: the paths of full mailboxes.
struct FullMailboxes {
  var all = Set<ExactString>()
  /// Those whose first message has failed. Format 2 repeats them after the list.
  var failing = Set<ExactString>()

  var encoded: SmallBytes {
    SmallBytes(
      Reply.bytes { output in
        output.append(list: all.sorted()) { $1.append(field: $0.text) }
        for path in failing.sorted() { output.append(field: path.text) }
      })
  }
}

extension FullMailboxes {
  init(decoding bytes: SmallBytes) throws {
    self.init()
    try bytes.withBytes {
      var input = ByteReader($0)
      for _ in try input.listIndices() { all.insert(ExactString(try input.text())) }
      while !input.isAtEnd { failing.insert(ExactString(try input.text())) }
    }
  }
}
