internal import CycladesStateMachine

/// XINFO and its subcommands.
extension Shard {
  mutating func describeStream(_ call: borrowing Invocation, _ reply: inout Reply) {
    let isStream = call.arguments.equals(0, "STREAM")
    let (isGroups, isConsumers) = (
      call.arguments.equals(0, "GROUPS"), call.arguments.equals(0, "CONSUMERS")
    )
    if call.arguments.equals(0, "HELP"), call.count == 1 {
      return reply.appendHelp([
        "XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CONSUMERS <key> <groupname>", "    Show the consumers of a group.",
        "GROUPS <key>", "    Show the groups of consumers.",
        "STREAM <key> [FULL [COUNT <count>]]", "    Show a stream, or all of it.",
        "HELP", "    Print this help.",
      ])
    }
    guard isStream || isGroups || isConsumers || call.arguments.equals(0, "HELP") else {
      return reply.appendUnknownSubcommand(call.command, call[0])
    }
    guard
      isStream && call.count >= 2 || isGroups && call.count == 2 || isConsumers && call.count == 3
    else {
      return reply.appendWrongArity(call.command, call.arguments.string(0))
    }
    guard admits(call[1], .stream, &reply) else { return }
    guard let entry = table.find(call[1]) else { return reply.appendError("ERR no such key") }
    let stream = Collection(entry)
    let rules = clusterVersion
    if isStream {
      appendStream(stream, call, &reply)
    } else if isGroups {
      let groups = stream.groups
      reply.appendArray(groups.count)
      for (name, group) in groups {
        reply.appendMap(6, call.version)
        reply.appendField("name", name)
        reply.appendField("consumers", stream.ranks(of: StreamKey.consumers(name)).count)
        reply.appendField("pending", stream.ranks(of: StreamKey.pending(name)).count)
        reply.appendProgress(of: group, stream, call.version, rules)
      }
    } else {
      let group = call[2].array
      guard stream.group(group) != nil else { return reply.appendNoGroup(call, key: 1, group: 2) }
      reply.appendCounted(call) { reply in
        var count = 0
        stream.forEachConsumer(of: group) { name, consumer, pending in
          reply.appendMap(!rules.has(.redis74Streams) ? 3 : 4, call.version)
          reply.appendField("name", name)
          reply.appendField("pending", pending)
          reply.appendField("idle", Int(max(0, call.time - consumer.seen)))
          if rules.has(.redis74Streams) {
            let active = consumer.activeOrSeen
            reply.appendField("inactive", active < 0 ? -1 : Int(max(0, call.time - active)))
          }
          count += 1
        }
        return count
      }
    }
  }

  /// XINFO STREAM key [FULL [COUNT count]].
  private func appendStream(
    _ stream: borrowing Collection, _ call: borrowing Invocation, _ reply: inout Reply
  ) {
    let isFull = call.count > 2
    var limit = 10
    if isFull {
      let hasCount = call.count == 5 && call.arguments.equals(3, "COUNT")
      guard call.arguments.equals(2, "FULL"), call.count == 3 || hasCount else {
        return reply.appendError(
          "ERR unknown subcommand or wrong number of arguments for "
            + "'\(call.arguments.string(0))'. Try XINFO HELP.")
      }
      if hasCount {
        guard let count = call[4].integer else { return reply.appendNotInteger() }
        limit = count < 0 ? 10 : count == 0 ? .max : Int(count)
      }
    }
    let (state, entries) = (stream.stream, stream.entries())
    let (nodeCount, rules) = (stream.nodeCount, clusterVersion)
    reply.appendMap(isFull ? 9 : 10, call.version)
    reply.appendField("length", entries.count)
    reply.appendField("radix-tree-keys", nodeCount)
    reply.appendField("radix-tree-nodes", nodeCount + 1)
    reply.appendField("last-generated-id", state.last)
    reply.appendField("max-deleted-entry-id", state.deleted)
    reply.appendField("entries-added", Int(state.added))
    reply.appendField("recorded-first-entry-id", stream.firstID)
    guard isFull else {
      reply.appendField("groups", stream.groups.count)
      for (name, rank) in [
        ("first-entry", entries.first), ("last-entry", entries.last),
      ] {
        reply.appendBulk(name)
        if let rank {
          reply.appendEntry(stream.id(at: rank), stream.value(rank))
        } else {
          reply.appendNull(call.version)
        }
      }
      return
    }
    reply.appendBulk("entries")
    reply.appendEntries(stream, entries.prefix(limit))
    reply.appendBulk("groups")
    let groups = stream.groups
    reply.appendArray(groups.count)
    for (name, group) in groups {
      reply.appendMap(7, call.version)
      reply.appendField("name", name)
      reply.appendProgress(of: group, stream, call.version, rules)
      reply.appendPending(StreamKey.pending(name), of: name, stream, limit, namesConsumer: true)
      reply.appendBulk("consumers")
      reply.appendCounted(call) { reply in
        var count = 0
        stream.forEachConsumer(of: name) { consumer, times, _ in
          reply.appendMap(!rules.has(.redis74Streams) ? 4 : 5, call.version)
          reply.appendField("name", consumer)
          reply.appendField("seen-time", Int(times.seen))
          if rules.has(.redis74Streams) {
            reply.appendField("active-time", Int(times.activeOrSeen))
          }
          reply.appendPending(
            StreamKey.owned(name, consumer), of: name, stream, limit, namesConsumer: false)
          count += 1
        }
        return count
      }
    }
  }
}

extension Reply {
  fileprivate mutating func appendField(_ name: String, _ value: Int) {
    appendBulk(name)
    appendInteger(Int64(value))
  }

  fileprivate mutating func appendField(_ name: String, _ value: [UInt8]) {
    appendBulk(name)
    appendBulk(value)
  }

  fileprivate mutating func appendField(_ name: String, _ id: StreamID) {
    appendBulk(name)
    append(id)
  }

  /// Appends a group's last delivered ID, entries read and lag; a null for what is unknown.
  fileprivate mutating func appendProgress(
    of group: StreamGroup, _ stream: borrowing Collection, _ version: RESPVersion,
    _ rules: ClusterVersion
  ) {
    appendField("last-delivered-id", group.last)
    let lag = stream.lag(of: group, rules)
    for (name, value) in [("entries-read", group.read), ("lag", lag)] {
      appendBulk(name)
      if let value { appendInteger(value) } else { appendNull(version) }
    }
  }

  /// Appends the number of pending entries in a section, and the first `limit` of them.
  fileprivate mutating func appendPending(
    _ section: [UInt8], of group: [UInt8], _ stream: borrowing Collection, _ limit: Int,
    namesConsumer: Bool
  ) {
    let ranks = stream.ranks(of: section)
    appendField("pel-count", ranks.count)
    appendBulk("pending")
    appendArray(min(ranks.count, limit))
    for rank in ranks.prefix(limit) {
      let id = stream.id(at: rank)
      let delivery = stream.delivery(group, id) ?? StreamDelivery(to: [], time: 0, count: 0)
      appendArray(namesConsumer ? 4 : 3)
      append(id)
      if namesConsumer { appendBulk(delivery.consumer) }
      appendInteger(delivery.time)
      appendInteger(delivery.count)
    }
  }
}
