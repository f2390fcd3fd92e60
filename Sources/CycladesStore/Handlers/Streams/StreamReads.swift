internal import CycladesStateMachine

/// The arguments of XREAD and XREADGROUP.
private struct StreamReading {
  var limit = Int.max
  var group: [UInt8]?
  var consumer: [UInt8] = []
  var acknowledges = false
  /// The positions of the keys. As many IDs follow them.
  var keys = 0..<0

  /// The default COUNT of a read that has blocked, below cluster version 3.
  private static let waitedLimit = 1000

  init?(_ call: borrowing Invocation, isGroup: Bool, _ rules: ClusterVersion, _ reply: inout Reply)
  {
    var index = 0
    while index < call.count, !call.arguments.equals(index, "STREAMS") || index + 1 == call.count {
      let hasValue = index + 1 < call.count
      if hasValue, call.arguments.equals(index, "BLOCK") {
        index += 1
        guard call.hasMilliseconds(at: index, rules, &reply) else { return nil }
      } else if hasValue, call.arguments.equals(index, "COUNT") {
        index += 1
        guard let count = call[index].integer else {
          reply.appendNotInteger()
          return nil
        }
        limit = count <= 0 ? .max : Int(count)
      } else if index + 2 < call.count, call.arguments.equals(index, "GROUP") {
        guard isGroup else {
          reply.appendError(
            "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
          return nil
        }
        (group, consumer) = (call[index + 1].array, call[index + 2].array)
        index += 2
      } else if call.arguments.equals(index, "NOACK") {
        guard isGroup else {
          reply.appendError(
            "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
          return nil
        }
        acknowledges = true
      } else {
        reply.appendSyntaxError()
        return nil
      }
      index += 1
    }
    let names = call.count - index - 1
    guard names > 0 else {
      reply.appendSyntaxError()
      return nil
    }
    guard names % 2 == 0 else {
      let (name, symbol) =
        !rules.has(.redis74Streams)
        ? ("XREAD", "$") : isGroup ? ("'xreadgroup'", ">") : ("'xread'", "$")
      reply.appendError(
        "ERR Unbalanced \(name) list of streams: for each stream key an ID or '\(symbol)' must be "
          + "specified.")
      return nil
    }
    keys = index + 1..<index + 1 + names / 2
    guard !isGroup || group != nil else {
      reply.appendError("ERR Missing GROUP option for XREADGROUP")
      return nil
    }
    if call.hasWaited, limit == .max, !rules.has(.redis74Streams) { limit = Self.waitedLimit }
  }
}

extension Invocation {
  fileprivate func hasMilliseconds(at index: Int, _ rules: ClusterVersion, _ reply: inout Reply)
    -> Bool
  {
    guard let timeout = self[index].integer else {
      reply.appendError("ERR timeout is not an integer or out of range")
      return false
    }
    guard timeout >= 0 else {
      reply.appendError("ERR timeout is negative")
      return false
    }
    guard !rules.has(.redis74Streams) || timeout <= .max - max(time, 0) else {
      reply.appendError("ERR timeout is out of range")
      return false
    }
    return true
  }
}

/// XREAD and XREADGROUP.
extension Shard {
  mutating func readStreams(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let reading = StreamReading(call, isGroup: false, clusterVersion, &reply),
      admitsRepetition(call, reading.keys, &reply)
    else { return }
    var starts: [StreamID?] = []
    for index in reading.keys {
      let name = index + reading.keys.count
      guard let isThere = hasValue(call[index], .stream, to: call, &reply) else { return }
      if call.arguments.equals(name, "$") {
        starts.append(isThere ? last(of: call[index]).next : nil)
      } else if call.arguments.equals(name, "+"), clusterVersion.has(.redis74Streams) {
        starts.append(isThere ? lastEntry(of: call[index]) : nil)
      } else if call.arguments.equals(name, ">") {
        return reply.appendError(
          "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
            + "<consumer> option.")
      } else {
        guard let id = StreamID(call, name, &reply) else { return }
        starts.append(isThere ? id.next : nil)
      }
    }
    reply.appendStreams(call.version) { reply in
      var count = 0
      for (index, start) in zip(reading.keys, starts) {
        guard let start, let entry = table.find(call[index]) else { continue }
        let stream = Collection(entry)
        let ranks = stream.entries(from: start).prefix(reading.limit)
        guard !ranks.isEmpty else { continue }
        reply.appendStreamName(call[index], call.version)
        reply.appendEntries(stream, ranks)
        count += 1
      }
      return count
    }
  }

  private func last(of key: RawSpan) -> StreamID { withStream(at: key) { $0.stream.last } ?? .zero }

  private func lastEntry(of key: RawSpan) -> StreamID? {
    withStream(at: key) { stream in stream.entries().last.map { stream.id(at: $0) } }
  }

  /// Replies with the last ID of each stream, which is what `$` stands for; zero for a missing
  /// stream.
  func appendLastIDs(_ keys: borrowing Arguments, _ reply: inout Reply) {
    reply.appendArray(keys.count)
    for index in 0..<keys.count {
      var id = StreamID.zero
      if let entry = table.find(keys[index]), ValueKind(stored: entry.kind) == .stream {
        id = Collection(entry).stream.last
      }
      reply.append(id)
    }
  }

  mutating func readGroup(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let reading = StreamReading(call, isGroup: true, clusterVersion, &reply),
      let group = reading.group,
      admitsRepetition(call, reading.keys, &reply)
    else { return }
    let isCurrent = clusterVersion.has(.redis74Streams)
    // Where to start in the consumer's pending entries; `nil` for `>`, which asks for new ones.
    var starts: [StreamID?] = []
    for index in reading.keys {
      let name = index + reading.keys.count
      guard let isThere = hasValue(call[index], .stream, to: call, &reply) else { return }
      if !isThere, call.hasWaited, !isCurrent {
        return reply.appendError("UNBLOCKED the stream key no longer exists")
      }
      guard withStream(at: call[index], { $0.group(group) }) != nil else {
        return reply.appendNoKeyOrGroup(
          call[index], group.rawSpan, " in XREADGROUP with GROUP option")
      }
      if call.arguments.equals(name, "$") || call.arguments.equals(name, "+") && isCurrent {
        let symbol = call.arguments.string(name)
        return reply.appendError(
          "ERR The \(symbol) ID is meaningless in the context of XREADGROUP: you want to read the "
            + "history of this consumer by specifying a proper ID, or use the > ID to get new "
            + "messages. The \(symbol) ID would just return an empty result set.")
      } else if call.arguments.equals(name, ">") {
        starts.append(nil)
      } else {
        guard let id = StreamID(call, name, &reply) else { return }
        starts.append(id.next ?? .max)
      }
    }
    guard admits(nameLength: group.count + reading.consumer.count, &reply) else { return }
    reply.appendStreams(call.version) { reply in
      var count = 0
      for (index, start) in zip(reading.keys, starts) {
        if let start {
          reply.appendStreamName(call[index], call.version)
          repeatDeliveries(call[index], group, reading, from: start, call, &reply)
          count += 1
        } else if !withholds(call[index]),
          deliver(call[index], group, reading, call, after: count, &reply)
        {
          count += 1
        } else if isCurrent, !call.hasWaited {
          // A retry that finds nothing changes nothing, and so cannot wake other clients.
          touchConsumer(reading.consumer, group, call[index], at: call.time)
        }
      }
      return count
    }
  }

  /// Appends a consumer's pending entries, and counts that as another delivery.
  private mutating func repeatDeliveries(
    _ key: RawSpan, _ group: [UInt8], _ reading: StreamReading, from start: StreamID,
    _ call: borrowing Invocation, _ reply: inout Reply
  ) {
    let owned = StreamKey.owned(group, reading.consumer)
    let ids =
      withStream(at: key) { stream in
        stream.ranks(of: owned, from: start).prefix(reading.limit).map { stream.id(at: $0) }
      } ?? []
    var repeated: [(StreamID, StreamDelivery)] = []
    reply.appendArray(ids.count)
    for id in ids where !reply.isOverfull {
      if contains(StreamKey.entry(id).rawSpan, in: key),
        let old = withStream(at: key, { $0.delivery(group, id) })
      {
        appendEntry(id, of: key, isJustID: false, &reply)
        repeated.append(
          (id, StreamDelivery(to: old.consumer, time: call.time, count: old.count &+ 1)))
      } else {
        // It was removed from the stream.
        reply.appendArray(2)
        reply.append(id)
        reply.appendNullArray(call.version)
      }
    }
    if reply.isOverfull { return }
    touchConsumer(reading.consumer, group, key, at: call.time) { edit in
      for (id, delivery) in repeated { edit.put(StreamKey.pending(group, id), delivery.bytes) }
    }
  }

  /// Delivers new entries to a consumer, and appends them after `count` other streams. Returns
  /// false if there are none, or the reply has no room.
  private mutating func deliver(
    _ key: RawSpan, _ group: [UInt8], _ reading: StreamReading, _ call: borrowing Invocation,
    after count: Int, _ reply: inout Reply
  ) -> Bool {
    var deliveries: [(id: StreamID, old: StreamDelivery?)] = []
    let most = reading.acknowledges ? .max : deliveriesMax(to: reading.consumer, of: group)
    let rules = clusterVersion
    let state = withStream(at: key) { stream -> StreamGroup? in
      guard var state = stream.group(group), let start = state.last.next else { return nil }
      let ranks = stream.entries(from: start).prefix(min(reading.limit, most))
      guard !ranks.isEmpty else { return nil }
      let isWhole = reply.appendPart(after: count) { reply in
        reply.appendStreamName(key, call.version)
        reply.appendEntries(stream, ranks)
      }
      guard isWhole else { return nil }
      for rank in ranks {
        let id = stream.id(at: rank)
        state.read = stream.entriesRead(by: state, through: id, rules)
        state.last = id
        if !reading.acknowledges { deliveries.append((id, stream.delivery(group, id))) }
      }
      return state
    }
    guard let state else { return false }
    let time = call.time
    touchConsumer(reading.consumer, group, key, at: time, isActive: !reading.acknowledges) { edit in
      edit.put(StreamKey.group(group), state.bytes)
      for (id, old) in deliveries {
        edit.deliver(id, group, StreamDelivery(to: reading.consumer, time: time), insteadOf: old)
      }
    }
    return true
  }
}

extension Reply {
  /// Appends the streams that `body` writes and counts, or a null if there are none.
  fileprivate mutating func appendStreams(
    _ version: RESPVersion, _ body: (inout Reply) -> Int
  ) {
    var streams = fragment
    let count = body(&streams)
    guard count > 0 || streams.isOverfull else { return appendNullArray(version) }
    if version == .v3 { appendMap(count, version) } else { appendArray(count) }
    append(streams)
  }

  fileprivate mutating func appendStreamName(_ key: RawSpan, _ version: RESPVersion) {
    if version != .v3 { appendArray(2) }
    appendKey(key)
  }
}
