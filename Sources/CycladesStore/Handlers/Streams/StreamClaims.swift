internal import CycladesStateMachine

/// XCLAIM and XAUTOCLAIM.
extension Shard {
  /// The options of XCLAIM.
  private struct ClaimOptions {
    var last = StreamID.zero
    var time: Int64
    var count: Int64?
    var isForced = false
    var isJustID = false

    init?(_ call: borrowing Invocation, from first: Int, _ reply: inout Reply) {
      time = call.time
      var index = first
      while index < call.count {
        let hasValue = index + 1 < call.count
        func value(_ name: String, _ reply: inout Reply) -> Int64? {
          if let value = call[index + 1].integer { return value }
          reply.appendError("ERR Invalid \(name) option argument for XCLAIM")
          return nil
        }
        if call.arguments.equals(index, "FORCE") {
          isForced = true
        } else if call.arguments.equals(index, "JUSTID") {
          isJustID = true
        } else if hasValue, call.arguments.equals(index, "IDLE") {
          guard let idle = value("IDLE", &reply) else { return nil }
          time = call.time.subtractingReportingOverflow(idle).partialValue
          index += 1
        } else if hasValue, call.arguments.equals(index, "TIME") {
          guard let given = value("TIME", &reply) else { return nil }
          time = given
          index += 1
        } else if hasValue, call.arguments.equals(index, "RETRYCOUNT") {
          guard let given = value("RETRYCOUNT", &reply) else { return nil }
          count = given < 0 ? nil : given
          index += 1
        } else if hasValue, call.arguments.equals(index, "LASTID") {
          guard let id = StreamID(call, index + 1, &reply) else { return nil }
          last = id
          index += 1
        } else {
          var text = Array("ERR Unrecognized XCLAIM option '".utf8)
          text.append(text: call[index])
          reply.appendError(bytes: text + [UInt8(ascii: "'")])
          return nil
        }
        index += 1
      }
      if time < 0 || time > call.time { time = call.time }
    }
  }

  mutating func claim(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .stream, &reply) else { return }
    let (group, consumer) = (call[1].array, call[2].array)
    guard var state = withStream(at: call[0], { $0.group(group) }) else {
      return reply.appendNoKeyOrGroup(call[0], call[1])
    }
    guard let idle = call[3].integer else {
      return reply.appendError("ERR Invalid min-idle-time argument for XCLAIM")
    }
    var ids: [StreamID] = []
    while 4 + ids.count < call.count, let id = StreamID(call[4 + ids.count]) { ids.append(id) }
    guard let options = ClaimOptions(call, from: 4 + ids.count, &reply),
      admits(nameLength: group.count + consumer.count, &reply)
    else { return }
    if options.last > state.last {
      state.last = options.last
      _ = table.edit(call[0], .stream, creates: false) {
        $0.put(StreamKey.group(group), state.bytes)
      }
    }
    let most = deliveriesMax(to: consumer, of: group)
    if clusterVersion.has(.redis74Streams) {
      touchConsumer(consumer, group, call[0], at: call.time)
    }
    reply.appendCounted(call) { reply in
      var count = 0
      for id in ids where count < most {
        let old = withStream(at: call[0]) { $0.delivery(group, id) }
        guard contains(StreamKey.entry(id).rawSpan, in: call[0]) else {
          forget(id, group, old, call[0])
          continue
        }
        if let old, idle > 0, call.time - old.time < idle { continue }
        guard old != nil || options.isForced else { continue }
        guard
          reply.appendPart(
            after: count, { appendEntry(id, of: call[0], isJustID: options.isJustID, &$0) })
        else { break }
        count += 1
        let times = options.count ?? (old?.count ?? 1) &+ (options.isJustID ? 0 : 1)
        take(
          id, group, StreamDelivery(to: consumer, time: options.time, count: times), old, call)
      }
      return count
    }
  }

  /// Drops a deleted entry from the pending list, because it cannot be claimed.
  private mutating func forget(
    _ id: StreamID, _ group: [UInt8], _ delivery: StreamDelivery?, _ key: RawSpan
  ) {
    guard let delivery else { return }
    _ = table.edit(key, .stream, creates: false) { $0.removePending(id, group, delivery) }
  }

  private mutating func take(
    _ id: StreamID, _ group: [UInt8], _ delivery: StreamDelivery, _ old: StreamDelivery?,
    _ call: borrowing Invocation
  ) {
    touchConsumer(delivery.consumer, group, call[0], at: call.time, isActive: true) {
      $0.deliver(id, group, delivery, insteadOf: old)
    }
  }

  mutating func claimIdle(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let idle = call[3].integer else {
      return reply.appendError("ERR Invalid min-idle-time argument for XAUTOCLAIM")
    }
    guard let start = StreamID(call, 4, isStart: true, &reply) else { return }
    var (limit, isJustID) = (100, false)
    var index = 5
    while index < call.count {
      if index + 1 < call.count, call.arguments.equals(index, "COUNT") {
        index += 1
        // The same upper bound as in Redis.
        guard
          let count = call.integer(
            at: index, in: 1...Int64.max / 16, or: "ERR COUNT must be > 0", &reply)
        else { return }
        limit = Int(count)
      } else if call.arguments.equals(index, "JUSTID") {
        isJustID = true
      } else {
        return reply.appendSyntaxError()
      }
      index += 1
    }
    guard admits(call[0], .stream, &reply) else { return }
    let (group, consumer) = (call[1].array, call[2].array)
    guard withStream(at: call[0], { $0.group(group) }) != nil else {
      return reply.appendNoKeyOrGroup(call[0], call[1])
    }
    guard admits(nameLength: group.count + consumer.count, &reply) else { return }
    var next: StreamID? = start
    var attempts = limit.multipliedReportingOverflow(by: 10).partialValue
    var (claimed, gone) = (0, [StreamID]())
    var entries = reply.fragment
    let most = deliveriesMax(to: consumer, of: group)
    if clusterVersion.has(.redis74Streams) {
      touchConsumer(consumer, group, call[0], at: call.time)
    }
    while attempts > 0, claimed + gone.count < limit, claimed < most, let from = next {
      attempts -= 1
      guard let id = firstPending(group, from: from, call[0]) else {
        next = nil
        break
      }
      next = id.next
      guard let old = withStream(at: call[0], { $0.delivery(group, id) }) else { continue }
      guard contains(StreamKey.entry(id).rawSpan, in: call[0]) else {
        forget(id, group, old, call[0])
        gone.append(id)
        continue
      }
      if idle > 0, call.time - old.time < idle { continue }
      guard
        entries.appendPart(
          after: claimed, { appendEntry(id, of: call[0], isJustID: isJustID, &$0) })
      else {
        next = id
        break
      }
      claimed += 1
      let times = old.count &+ (isJustID ? 0 : 1)
      take(id, group, StreamDelivery(to: consumer, time: call.time, count: times), old, call)
    }
    reply.appendArray(3)
    reply.append(firstPending(group, from: next, call[0]) ?? .zero)
    reply.appendArray(claimed)
    reply.append(entries)
    reply.appendArray(gone.count)
    for id in gone { reply.append(id) }
  }

  /// The cost of examining a pending entry, in bytes scanned.
  private static let pendingBytes = 128

  /// The cost of XAUTOCLAIM: ten entries for each that it may claim, but at most all pending ones.
  func autoClaimCost(_ call: borrowing Invocation) -> Int {
    guard let entry = table.find(call[0]), ValueKind(stored: entry.kind) == .stream else {
      return 0
    }
    var limit: Int64 = 100
    for index in 6..<max(6, call.count) where call.arguments.equals(index - 1, "COUNT") {
      limit = call[index].integer ?? limit
    }
    let pending = Collection(entry).ranks(of: StreamKey.pending(call[1].array)).count
    return Self.pendingBytes * min(pending, 10 * Int(min(max(limit, 0), Int64(pending))))
  }

  /// The cost of XINFO and XPENDING: the groups and consumers, all pending entries with IDLE, or
  /// the whole stream with FULL.
  func consumersCost(_ call: borrowing Invocation) -> Int {
    let isInfo = call.command.name == "xinfo"
    let key = isInfo ? 1 : 0
    guard key < call.count, let entry = table.find(call[key]),
      ValueKind(stored: entry.kind) == .stream
    else { return 0 }
    let stream = Collection(entry)
    if isInfo, call.count > 2, call.arguments.equals(2, "FULL") {
      return Int(clamping: table.usedBytes(of: call[key]))
    }
    if !isInfo, call.count > 2 {
      let isIdle = call.arguments.equals(2, "IDLE")
      return isIdle
        ? Self.pendingBytes * stream.ranks(of: StreamKey.pending(call[1].array)).count : 0
    }
    return Self.pendingBytes * stream.groupsAndConsumers.count
  }

  /// The first pending entry of a group at or after `start`.
  private func firstPending(_ group: [UInt8], from start: StreamID?, _ key: RawSpan) -> StreamID? {
    guard let start else { return nil }
    return withStream(at: key) { stream in
      stream.ranks(of: StreamKey.pending(group), from: start).first.map { stream.id(at: $0) }
    }
  }
}
