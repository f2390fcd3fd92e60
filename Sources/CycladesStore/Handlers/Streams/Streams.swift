internal import CycladesStateMachine

extension Invocation {
  /// Parses a non-negative integer; replies with an error if it is invalid.
  func count(at index: Int, or text: StaticString, _ reply: inout Reply) -> Int64? {
    guard let value = self[index].integer else {
      reply.appendNotInteger()
      return nil
    }
    guard value >= 0 else {
      reply.appendError(text)
      return nil
    }
    return value
  }
}

/// XADD, XDEL, XLEN, XRANGE and XSETID.
extension Shard {
  mutating func addEntry(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let trim = StreamTrim(call, isAdding: true, &reply) else { return }
    let first = trim.end + 1
    guard let wanted = WantedID(call, trim.end, &reply), trim.isValid(isAdding: true, &reply) else {
      return
    }
    guard call.count - first >= 2, (call.count - first) % 2 == 0 else {
      return reply.appendWrongArity(call.command)
    }
    guard wanted != .exactly(.zero) else {
      return reply.appendError("ERR The ID specified in XADD must be greater than 0-0")
    }
    var state = StreamState()
    var node: StreamNode?
    if let entry = table.find(call[0]) {
      guard ValueKind(stored: entry.kind) == .stream else { return reply.appendWrongType() }
      let stream = Collection(entry)
      state = stream.stream
      node = stream.lastNode
    } else if !trim.createsStream {
      return reply.appendNull(call.version)
    }
    guard state.last < .max else {
      return reply.appendError(
        "ERR The stream has exhausted the last possible ID, unable to add more items")
    }
    guard let id = wanted.id(after: state.last, at: call.time), id > state.last else {
      return reply.appendError(
        "ERR The ID specified in XADD is equal or smaller than the target stream top item")
    }
    StreamFields.withEncoding(of: call, from: first) { fields in
      guard admits(elementLength: fields.byteCount, &reply) else { return }
      state.last = id
      // Wrapping, because XSETID may have set the largest value.
      state.added &+= 1
      if !clusterVersion.has(.redis74Streams) {
        node = nil
      } else if node?.append(id, fields) != true {
        node = StreamNode(id, fields)
      }
      _ = table.edit(call[0], .stream, creates: true) { edit in
        edit.put(state)
        edit.put(StreamKey.entrySection, id, fields)
        if let node { edit.put(last: node) }
      }
      reply.append(id)
      notify(.stream, "xadd", call[0])
      _ = shorten(call[0], trim)
    }
  }

  /// The ID argument of XADD.
  private enum WantedID: Equatable {
    case any
    /// The next sequence within a millisecond.
    case at(UInt64)
    case exactly(StreamID)

    init?(_ call: borrowing Invocation, _ index: Int, _ reply: inout Reply) {
      guard index < call.count else {
        reply.appendWrongArity(call.command)
        return nil
      }
      let text = call[index]
      if call.arguments.equals(index, "*") {
        self = .any
      } else if text.byteCount > 2, text.byte(text.byteCount - 1) == UInt8(ascii: "*"),
        text.byte(text.byteCount - 2) == UInt8(ascii: "-"),
        let id = StreamID(text.extracting(0..<text.byteCount - 2)), id.sequence == 0
      {
        self = .at(id.milliseconds)
      } else {
        guard let id = StreamID(call, index, &reply) else { return nil }
        self = .exactly(id)
      }
    }

    func id(after last: StreamID, at time: Int64) -> StreamID? {
      switch self {
      case .any:
        let now = UInt64(max(time, 0))
        return now > last.milliseconds ? StreamID(milliseconds: now) : last.next
      case .at(let milliseconds):
        guard milliseconds == last.milliseconds else { return StreamID(milliseconds: milliseconds) }
        return last.sequence < .max ? last.next : nil
      case .exactly(let id): return id
      }
    }
  }

  mutating func deleteEntries(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .stream, &reply) else { return }
    guard var state = withStream(at: call[0], { $0.stream }) else { return reply.appendInteger(0) }
    guard let ids = call.streamIDs(from: 1, &reply) else { return }
    var removed: [StreamID] = []
    _ = table.edit(call[0], .stream, creates: false) { edit in
      for id in ids where edit.remove(StreamKey.entry(id).rawSpan) {
        removed.append(id)
        state.deleted = max(state.deleted, id)
      }
      if !removed.isEmpty { edit.put(state) }
    }
    for id in removed {
      guard let node = withStream(at: call[0], { $0.emptyNode(around: id) }) else { continue }
      _ = table.edit(call[0], .stream, creates: false) { $0.remove(StreamKey.node(node).rawSpan) }
    }
    if !removed.isEmpty { notify(.stream, "xdel", call[0]) }
    reply.appendInteger(Int64(removed.count))
  }

  mutating func streamLength(_ call: borrowing Invocation, _ reply: inout Reply) {
    read(call[0], .stream, &reply, missing: { $0.appendInteger(0) }) { stream, reply in
      reply.appendInteger(Int64(stream.entries().count))
    }
  }

  mutating func streamRange(
    _ call: borrowing Invocation, isReversed: Bool, _ reply: inout Reply
  ) {
    guard let start = StreamID(call, isReversed ? 2 : 1, isStart: true, &reply),
      let end = StreamID(call, isReversed ? 1 : 2, isStart: false, &reply)
    else { return }
    var limit: Int64?
    for index in stride(from: 3, to: call.count, by: 2) {
      guard call.arguments.equals(index, "COUNT"), index + 1 < call.count else {
        return reply.appendSyntaxError()
      }
      guard let count = call[index + 1].integer else { return reply.appendNotInteger() }
      limit = max(count, 0)
    }
    read(call[0], .stream, &reply, missing: { $0.appendEmptyArray() }) { stream, reply in
      if limit == 0 { return reply.appendNullArray(call.version) }
      let ranks = stream.entries(from: start, through: end)
      let count = min(ranks.count, Int(clamping: limit ?? .max))
      reply.appendEntries(
        stream,
        isReversed
          ? ranks.upperBound - count..<ranks.upperBound
          : ranks.lowerBound..<ranks.lowerBound + count,
        isReversed: isReversed)
    }
  }

  mutating func setStreamID(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let last = StreamID(call, 1, &reply) else { return }
    var (added, deleted) = (Int64?.none, StreamID.zero)
    for index in stride(from: 2, to: call.count, by: 2) {
      let hasValue = index + 1 < call.count
      if hasValue, call.arguments.equals(index, "ENTRIESADDED") {
        added = call.count(at: index + 1, or: "ERR entries_added must be positive", &reply)
        guard added != nil else { return }
      } else if hasValue, call.arguments.equals(index, "MAXDELETEDID") {
        guard let id = StreamID(call, index + 1, &reply) else { return }
        guard id <= last else {
          return reply.appendError(
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
        }
        deleted = id
      } else {
        return reply.appendSyntaxError()
      }
    }
    guard admits(call[0], .stream, &reply) else { return }
    guard var state = withStream(at: call[0], { $0.stream }) else {
      return reply.appendError("ERR no such key")
    }
    guard last >= state.deleted || !clusterVersion.has(.redis74Streams) else {
      return reply.appendError(
        "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
    }
    let top = withStream(at: call[0]) { stream -> (id: StreamID, length: Int)? in
      let entries = stream.entries()
      return entries.last.map { (stream.id(at: $0), entries.count) }
    }
    if let top {
      guard last >= top.id else {
        return reply.appendError(
          "ERR The ID specified in XSETID is smaller than the target stream top item")
      }
      guard added ?? .max >= Int64(top.length) else {
        return reply.appendError(
          "ERR The entries_added specified in XSETID is smaller than the target stream length")
      }
    }
    state.last = last
    if let added { state.added = added }
    if deleted != .zero { state.deleted = deleted }
    _ = table.edit(call[0], .stream, creates: false) { $0.put(state) }
    notify(.stream, "xsetid", call[0])
    reply.appendOK()
  }
}

extension Invocation {
  /// Parses the arguments from `first` on as IDs; replies with an error if one is invalid.
  func streamIDs(from first: Int, _ reply: inout Reply) -> [StreamID]? {
    var ids: [StreamID] = []
    for index in first..<count {
      guard let id = StreamID(self, index, &reply) else { return nil }
      ids.append(id)
    }
    return ids
  }
}
