internal import CycladesStateMachine

/// XGROUP and its subcommands.
extension Shard {
  mutating func group(_ call: borrowing Invocation, _ reply: inout Reply) {
    /// Whether there are as many arguments as the subcommand takes; replies with an error if not.
    func hasArguments(_ least: Int, exactly: Bool, _ reply: inout Reply) -> Bool {
      if call.count == least || !exactly && call.count > least { return true }
      reply.appendWrongArity(call.command, call.arguments.string(0))
      return false
    }
    let (isNew, isMove) = (call.arguments.equals(0, "CREATE"), call.arguments.equals(0, "SETID"))
    if isNew || isMove {
      guard hasArguments(4, exactly: false, &reply) else { return }
      isNew ? createGroup(call, &reply) : moveGroup(call, &reply)
    } else if call.arguments.equals(0, "DESTROY") {
      guard hasArguments(3, exactly: true, &reply), admitsGroup(call, mustExist: false, &reply)
      else { return }
      reply.appendInteger(removeGroup(call[1], call[2].array) ? 1 : 0)
    } else if call.arguments.equals(0, "CREATECONSUMER") {
      guard hasArguments(4, exactly: true, &reply), admitsGroup(call, mustExist: true, &reply),
        admits(nameLength: call[2].byteCount + call[3].byteCount, &reply)
      else { return }
      let (group, consumer) = (call[2].array, call[3].array)
      let isThere = contains(StreamKey.consumer(group, consumer).rawSpan, in: call[1])
      if !isThere { touchConsumer(consumer, group, call[1], at: call.time) }
      reply.appendInteger(isThere ? 0 : 1)
    } else if call.arguments.equals(0, "DELCONSUMER") {
      guard hasArguments(4, exactly: true, &reply), admitsGroup(call, mustExist: true, &reply)
      else { return }
      reply.appendInteger(removeConsumer(call[3].array, of: call[2].array, call[1]))
    } else if call.arguments.equals(0, "HELP") {
      guard hasArguments(1, exactly: true, &reply) else { return }
      reply.appendHelp([
        "XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CREATE <key> <groupname> <id|$> [MKSTREAM] [ENTRIESREAD <count>]",
        "    Create a group of consumers.",
        "CREATECONSUMER <key> <groupname> <consumer>", "    Create a consumer in a group.",
        "DELCONSUMER <key> <groupname> <consumer>", "    Remove a consumer.",
        "DESTROY <key> <groupname>", "    Remove a group.",
        "SETID <key> <groupname> <id|$> [ENTRIESREAD <count>]", "    Say how far a group is.",
        "HELP", "    Print this help.",
      ])
    } else {
      reply.appendUnknownSubcommand(call.command, call[0])
    }
  }

  /// Whether the key holds a stream, and the group too if `mustExist`; replies with an error if
  /// not.
  private func admitsGroup(
    _ call: borrowing Invocation, mustExist: Bool, _ reply: inout Reply
  ) -> Bool {
    guard admits(call[1], .stream, &reply) else { return false }
    guard let entry = table.find(call[1]) else {
      reply.appendError(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
          + "use the MKSTREAM option to create an empty stream automatically.")
      return false
    }
    if !mustExist || Collection(entry).group(call[2].array) != nil { return true }
    reply.appendNoGroup(call, key: 1, group: 2)
    return false
  }

  /// The options after the ID in CREATE and SETID.
  private struct GroupOptions {
    var createsStream = false
    var read: Int64?

    init?(_ call: borrowing Invocation, isNew: Bool, _ reply: inout Reply) {
      var index = 4
      while index < call.count {
        if isNew, call.arguments.equals(index, "MKSTREAM") {
          createsStream = true
        } else if call.arguments.equals(index, "ENTRIESREAD"), index + 1 < call.count {
          index += 1
          guard let value = call[index].integer else {
            reply.appendNotInteger()
            return nil
          }
          guard value >= -1 else {
            reply.appendError("ERR value for ENTRIESREAD must be positive or -1")
            return nil
          }
          read = value < 0 ? nil : value
        } else {
          reply.appendError(
            "ERR unknown subcommand or wrong number of arguments for "
              + "'\(call.arguments.string(0))'. Try XGROUP HELP.")
          return nil
        }
        index += 1
      }
    }
  }

  private mutating func createGroup(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let options = GroupOptions(call, isNew: true, &reply),
      admits(call[1], .stream, &reply),
      options.createsStream || admitsGroup(call, mustExist: false, &reply),
      admits(nameLength: call[2].byteCount, &reply)
    else { return }
    let group = call[2].array
    var last = withStream(at: call[1]) { $0.stream.last } ?? .zero
    if !call.arguments.equals(3, "$") {
      guard let id = StreamID(call, 3, &reply) else { return }
      last = id
    }
    guard withStream(at: call[1], { $0.group(group) }) == nil else {
      return reply.appendError("BUSYGROUP Consumer Group name already exists")
    }
    let isNew = !table.contains(call[1])
    _ = table.edit(call[1], .stream, creates: true) { edit in
      if isNew { edit.put(StreamState()) }
      edit.put(StreamKey.group(group), StreamGroup(last: last, read: options.read).bytes)
    }
    notify(.stream, "xgroup-create", call[1])
    reply.appendOK()
  }

  private mutating func moveGroup(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let options = GroupOptions(call, isNew: false, &reply),
      admitsGroup(call, mustExist: true, &reply)
    else { return }
    var last = withStream(at: call[1]) { $0.stream.last } ?? .zero
    if !call.arguments.equals(3, "$") {
      guard let id = StreamID(call, 3, isStart: true, &reply) else { return }
      last = id
    }
    _ = table.edit(call[1], .stream, creates: false) {
      $0.put(
        StreamKey.group(call[2].array), StreamGroup(last: last, read: options.read).bytes)
    }
    notify(.stream, "xgroup-setid", call[1])
    reply.appendOK()
  }

  private mutating func removeGroup(_ key: RawSpan, _ group: [UInt8]) -> Bool {
    // Remove the last section first, so that the other ranks stay valid.
    let sections = withStream(at: key) { stream -> [Range<Int>]? in
      guard stream.group(group) != nil else { return nil }
      return StreamKey.sections(of: group).map { stream.ranks(of: $0) }
    }
    guard let sections else { return false }
    _ = table.edit(key, .stream, creates: false) { edit in
      for ranks in sections { edit.remove(range: ranks) }
      _ = edit.remove(StreamKey.group(group).rawSpan)
    }
    notify(.stream, "xgroup-destroy", key)
    return true
  }

  /// Removes a consumer and its pending entries; returns their number.
  private mutating func removeConsumer(
    _ consumer: [UInt8], of group: [UInt8], _ key: RawSpan
  ) -> Int64 {
    let owned = withStream(at: key) { $0.ranks(of: StreamKey.owned(group, consumer)) } ?? 0..<0
    let wasThere = table.edit(key, .stream, creates: false) { edit in
      edit.removePending(owned: owned, group)
      return edit.remove(StreamKey.consumer(group, consumer).rawSpan)
    }
    if wasThere == true { notify(.stream, "xgroup-delconsumer", key) }
    return Int64(owned.count)
  }
}

extension Reply {
  /// Appends NOGROUP; `key` and `group` are argument positions.
  mutating func appendNoGroup(_ call: borrowing Invocation, key: Int, group: Int) {
    appendQuoting(
      "NOGROUP No such consumer group ", call[group], " for key name ", call[key], "")
  }

  /// Appends NOGROUP for a missing key or group.
  mutating func appendNoKeyOrGroup(_ key: RawSpan, _ group: RawSpan, _ rest: String = "") {
    appendQuoting("NOGROUP No such key ", key, " or consumer group ", group, rest)
  }

  /// Appends an error in which two names, of keys or groups, are quoted, whatever their bytes.
  private mutating func appendQuoting(
    _ start: String, _ first: RawSpan, _ middle: String, _ second: RawSpan, _ end: String
  ) {
    var text = Array((start + "'").utf8)
    text.append(text: KeyName.own(first))
    text += Array(("'" + middle + "'").utf8)
    text.append(text: KeyName.own(second))
    appendError(bytes: text + Array(("'" + end).utf8))
  }
}

/// XACK and XPENDING.
extension Shard {
  mutating func acknowledge(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .stream, &reply) else { return }
    let group = call[1].array
    guard withStream(at: call[0], { $0.group(group) }) != nil else { return reply.appendInteger(0) }
    guard let ids = call.streamIDs(from: 2, &reply) else { return }
    var settled: Int64 = 0
    for id in ids {
      guard let delivery = withStream(at: call[0], { $0.delivery(group, id) }) else { continue }
      _ = table.edit(call[0], .stream, creates: false) { $0.removePending(id, group, delivery) }
      settled += 1
    }
    reply.appendInteger(settled)
  }

  mutating func pending(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard call.count == 2 || (5...8).contains(call.count) else { return reply.appendSyntaxError() }
    var first = 2
    var idle: Int64 = 0
    var range: (start: StreamID, end: StreamID, count: Int)?
    if call.count > 2 {
      if call.arguments.equals(2, "IDLE") {
        guard let value = call[3].integer else { return reply.appendNotInteger() }
        guard call.count >= 7 else { return reply.appendSyntaxError() }
        (idle, first) = (value, 4)
      }
      guard let count = call[first + 2].integer else { return reply.appendNotInteger() }
      guard let start = StreamID(call, first, isStart: true, &reply),
        let end = StreamID(call, first + 1, isStart: false, &reply)
      else { return }
      range = (start, end, Int(clamping: max(count, 0)))
    }
    let group = call[1].array
    guard admits(call[0], .stream, &reply) else { return }
    guard let entry = table.find(call[0]), Collection(entry).group(group) != nil else {
      return reply.appendNoKeyOrGroup(call[0], call[1])
    }
    let stream = Collection(entry)
    guard let range else { return reply.appendSummary(of: group, stream, call.version) }
    let consumer = first + 3 < call.count ? call[first + 3].array : nil
    let section = consumer.map { StreamKey.owned(group, $0) } ?? StreamKey.pending(group)
    reply.appendCounted(call) { reply in
      var count = 0
      for rank in stream.ranks(of: section, from: range.start, through: range.end) {
        guard count < range.count, !reply.isOverfull else { break }
        let id = stream.id(at: rank)
        guard let delivery = stream.delivery(group, id), call.time - delivery.time >= idle else {
          continue
        }
        reply.appendArray(4)
        reply.append(id)
        reply.appendBulk(delivery.consumer)
        reply.appendInteger(max(0, call.time - delivery.time))
        reply.appendInteger(delivery.count)
        count += 1
      }
      return count
    }
  }
}

extension Collection {
  /// The ranks of a section's items whose IDs lie in an inclusive range.
  func ranks(
    of section: [UInt8], from start: StreamID, through end: StreamID = .max
  ) -> Range<Int> {
    var (first, last) = (section, section)
    first.append(start)
    last.append(end)
    let begin = find(first.rawSpan).rank
    let (rank, isThere) = find(last.rawSpan)
    return begin..<Swift.max(begin, rank + (isThere ? 1 : 0))
  }
}

extension Reply {
  /// Appends the summary of XPENDING: the count, the first and last ID, and the count per consumer.
  fileprivate mutating func appendSummary(
    of group: [UInt8], _ stream: borrowing Collection, _ version: RESPVersion
  ) {
    let pending = stream.ranks(of: StreamKey.pending(group))
    appendArray(4)
    appendInteger(Int64(pending.count))
    guard !pending.isEmpty else {
      appendNull(version)
      appendNull(version)
      return appendNullArray(version)
    }
    append(stream.id(at: pending.lowerBound))
    append(stream.id(at: pending.upperBound - 1))
    var consumers: [(name: [UInt8], count: Int)] = []
    stream.forEachConsumer(of: group) { name, _, count in
      if count > 0 { consumers.append((name, count)) }
    }
    appendArray(consumers.count)
    for consumer in consumers {
      appendArray(2)
      appendBulk(consumer.name)
      appendBulk(String(consumer.count))
    }
  }
}
