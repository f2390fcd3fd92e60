internal import CycladesPaxos
internal import CycladesStateMachine

/// Says which shares have the replies to each command of a transaction, and joins them.
struct ReplyLayout {
  enum Join: UInt32 {
    case single, sum, gather, allOK, concatenate, anyOne, streams, scan
    /// Each part is an array of one element. Only pipelines have it, so it is in no log.
    case elements

    init(_ join: Command.Join) {
      switch join {
      case .sum: self = .sum
      case .gather: self = .gather
      case .allOK: self = .allOK
      case .concatenate: self = .concatenate
      case .anyOne: self = .anyOne
      }
    }
  }

  /// For each command: its join, with the flag `resp3`; a count; and so many indices of shares. There is one
  /// for each part, or with `gather` for each key.
  var codes: [UInt32] = []
  /// The commands of a pipeline that form MULTI blocks, each of which has one reply.
  var blocks: [Range<Int>] = []

  private static let resp3: UInt32 = 0x100

  /// Begins a command, whose `count` shares the caller appends to `codes`.
  mutating func begin(_ join: Join, _ version: RESPVersion, count: Int) {
    codes.append(join.rawValue | (version == .v3 ? Self.resp3 : 0))
    codes.append(UInt32(count))
  }

  mutating func append(_ join: Join, _ version: RESPVersion, shares: some Swift.Collection<Int>) {
    begin(join, version, count: shares.count)
    for share in shares { codes.append(UInt32(share)) }
  }

  /// Whether all counts and indices are in range.
  func isValid(shareCount: Int) -> Bool {
    var isValid = true
    forEach { _, _, shares in isValid = isValid && shares.allSatisfy { $0 < shareCount } }
    return isValid
  }

  private func forEach(_ visit: (Join, RESPVersion, ArraySlice<UInt32>) -> Void) {
    var index = 0
    while index + 2 < codes.count, let join = Join(rawValue: codes[index] & ~Self.resp3) {
      let end = min(codes.count, index + 2 + max(1, Int(codes[index + 1])))
      visit(join, codes[index] & Self.resp3 == 0 ? .v2 : .v3, codes[index + 2..<end])
      index = end
    }
  }

  /// For each command or block, whether any of its parts has a mark other than 0; empty if none has.
  func marked(_ marks: [[UInt8]]) -> [Bool] {
    if marks.allSatisfy({ !$0.isEmpty && !$0.contains(1) }) { return [] }
    var (marks, result) = (marks.map { $0[...] }, [Bool]())
    forEach { join, _, shares in
      let parts = join == .gather ? ArraySlice(Set(shares)) : shares
      result.append(parts.count { marks[Int($0)].popFirst() != 0 } > 0)
    }
    var (joined, next) = ([Bool](), 0)
    for block in blocks {
      joined += result[next..<block.lowerBound]
      joined.append(result[block].contains(true))
      next = block.upperBound
    }
    return joined + result[next...]
  }

  /// The reply to the client, given the sized replies of each share. For a pipeline it is the sized
  /// replies to its items.
  ///
  /// - Parameter seed: for RANDOMKEY. All replicas must store the same reply for a session.
  func reply(_ form: Share.Form, _ replies: [[UInt8]], seed: UInt64) -> [UInt8] {
    if form == .pipeline {
      return blocks.isEmpty ? pipelineReplies(replies) : joiningBlocks(pipelineReplies(replies))
    }
    var offsets = [Int](repeating: 0, count: replies.count)
    func next(_ share: UInt32, _ body: (RawSpan) -> Void) {
      let all = replies[Int(share)]
      var reader = ByteReader(all.rawSpan, at: offsets[Int(share)])
      guard let size: UInt32 = try? reader.integer(),
        let part = reader.readSpan(byteCount: Int(size))
      else { return }
      offsets[Int(share)] = reader.offset
      body(part)
    }
    var reply = Reply()
    if form == .multi {
      var count = 0
      forEach { _, _, _ in count += 1 }
      reply.appendArray(count)
    }
    var random = SplitMix(seed: seed)
    forEach { join, version, shares in
      switch join {
      case .single: next(shares.first!) { reply.append($0) }
      case .gather:
        var whole = ReplyJoin(.gather, version, keyCount: shares.count)
        let keys = Dictionary(grouping: 0..<shares.count) { shares[shares.startIndex + $0] }
        for share in keys.keys.sorted() { next(share) { whole.add($0, keys: keys[share]!) } }
        whole.finish(into: &reply)
      default:
        var parts: [[UInt8]] = []
        for share in shares { next(share) { parts.append($0.array) } }
        Self.append(parts, join, version, seed: random.next(), to: &reply)
      }
    }
    return reply.bytes
  }

  /// Makes an array of the sized replies of each block.
  private func joiningBlocks(_ replies: [UInt8]) -> [UInt8] {
    var (joined, blocks) = (Reply(), blocks[...])
    joined.reserve(replies.count)
    var (position, start) = (0, 0)
    _ = SizedItems.forEach(replies.rawSpan) { reply in
      defer { position += 1 }
      guard let block = blocks.first, block.contains(position) else {
        return joined.append(sized: reply)
      }
      if position == block.lowerBound {
        start = joined.beginSized()
        joined.appendArray(block.count)
      }
      joined.append(reply)
      guard position + 1 == block.upperBound else { return }
      joined.endSized(at: start)
      blocks.removeFirst()
    }
    return joined.bytes
  }

  private func pipelineReplies(_ replies: [[UInt8]]) -> [UInt8] {
    var (joined, offsets, reply) = ([UInt8](), [Int](), Reply())
    joined.reserveCapacity(replies.reduce(0) { $0 + $1.count })
    for share in replies {
      offsets.append(joined.count)
      joined += share
    }
    let all = joined
    let bytes = all.rawSpan
    reply.reserve(all.count)
    var index = 0
    while index < codes.count {
      let (join, count) = (Join(rawValue: codes[index] & ~Self.resp3), Int(codes[index + 1]))
      let start = join == .single ? 0 : reply.beginSized()
      var (sum, error) = (Int64(0), Range<Int>?.none)
      if join == .elements { reply.appendArray(count) }
      for position in index + 2..<index + 2 + count {
        let at = offsets[Int(codes[position])] + 4
        let end = at + Int(bytes.littleEndianInteger(at: at - 4, as: UInt32.self)!)
        offsets[Int(codes[position])] = end
        if join == .single {
          reply.append(bytes.extracting(at - 4..<end))
        } else if bytes.byte(at) == UInt8(ascii: "-") {
          error = error ?? at..<end
        } else if join == .elements {
          reply.append(bytes.extracting(at + "*1\r\n".utf8.count..<end))
        } else if join == .sum {
          sum += bytes.extracting(at + 1..<end - 2).integer ?? 0
        }
      }
      index += 2 + count
      if join == .single { continue }
      if let error {
        reply.keepFirst(start + 4)
        reply.append(bytes.extracting(error))
      } else if join != .elements {
        join == .sum ? reply.appendInteger(sum) : reply.appendOK()
      }
      reply.endSized(at: start)
    }
    return reply.bytes
  }

  private static func append(
    _ parts: [[UInt8]], _ join: Join, _ version: RESPVersion, seed: UInt64, to reply: inout Reply
  ) {
    if let error = parts.first(where: { $0.first == UInt8(ascii: "-") }) {
      return reply.append(contentsOf: error)
    }
    func dropping(lines: Int, _ part: [UInt8]) -> [UInt8] {
      let pieces = part.split(separator: UInt8(ascii: "\n"), maxSplits: lines)
      return pieces.count > lines ? Array(pieces[lines]) : []
    }
    if join == .streams {
      // Each part is a null, or has one stream.
      let found = parts.map { dropping(lines: 1, $0) }.filter { !$0.isEmpty }
      if found.isEmpty { return reply.appendNullArray(version) }
      version == .v3 ? reply.appendMap(found.count, version) : reply.appendArray(found.count)
      return reply.append(contentsOf: found.joined())
    }
    if join == .scan { reply.append("*2\r\n$1\r\n0\r\n") }
    let kinds: [Join: Command.Join] = [.sum: .sum, .allOK: .allOK, .anyOne: .anyOne]
    var whole = ReplyJoin(kinds[join] ?? .concatenate, version, seed: seed)
    for part in parts {
      let body = join == .scan ? dropping(lines: 3, part) : part
      whole.add(body.rawSpan)
    }
    whole.finish(into: &reply)
  }
}
