internal import CycladesStateMachine

/// The trimming options of XADD and XTRIM.
struct StreamTrim {
  enum Rule {
    /// MAXLEN: keep this many entries.
    case length(Int64)
    /// MINID: keep no entry before this one.
    case first(StreamID)
  }

  var rule: Rule?
  /// The most entries to remove at once; `nil` for no limit.
  var limit: Int64?
  var createsStream = true
  /// The first argument after the options.
  var end = 1

  /// The default LIMIT with `~`: a hundred full nodes.
  private static let usualLimit: Int64 = 10_000

  private(set) var isApproximate = false
  private var given: Int64?

  /// Parses the options before XADD's ID, or all options of XTRIM; replies with an error if one is
  /// invalid.
  init?(_ call: borrowing Invocation, isAdding: Bool, _ reply: inout Reply) {
    while end < call.count {
      let hasMore = end + 1 < call.count
      let isLength = call.arguments.equals(end, "MAXLEN")
      if hasMore, isLength || call.arguments.equals(end, "MINID") {
        guard rule == nil else {
          reply.appendError(
            "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
          return nil
        }
        isApproximate = end + 2 < call.count && call.arguments.equals(end + 1, "~")
        if isApproximate || end + 2 < call.count && call.arguments.equals(end + 1, "=") { end += 1 }
        end += 1
        if isLength {
          guard
            let length = call.count(at: end, or: "ERR The MAXLEN argument must be >= 0.", &reply)
          else { return nil }
          rule = .length(length)
        } else {
          guard let id = StreamID(call, end, &reply) else { return nil }
          rule = .first(id)
        }
      } else if hasMore, call.arguments.equals(end, "LIMIT") {
        end += 1
        given = call.count(at: end, or: "ERR The LIMIT argument must be >= 0.", &reply)
        guard given != nil else { return nil }
      } else if isAdding, call.arguments.equals(end, "NOMKSTREAM") {
        createsStream = false
      } else if isAdding {
        break
      } else {
        reply.appendSyntaxError()
        return nil
      }
      end += 1
    }
    limit = isApproximate ? given ?? Self.usualLimit : nil
    if limit == 0 { limit = nil }
  }

  /// Whether the options are compatible; replies with an error if not.
  func isValid(isAdding: Bool, _ reply: inout Reply) -> Bool {
    guard rule != nil || isAdding && given ?? 0 == 0 else {
      reply.appendError(
        isAdding
          ? "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
          : "ERR syntax error, XTRIM must be called with a trimming strategy")
      return false
    }
    guard given == nil || isApproximate else {
      reply.appendError("ERR syntax error, LIMIT cannot be used without the special ~ option")
      return false
    }
    return true
  }
}

/// What trimming removes from the start of a stream.
private struct StreamCut {
  var entryCount = 0
  var nodeCount = 0
}

extension Collection {
  /// The number of entries that a rule does not keep.
  fileprivate func excess(_ rule: StreamTrim.Rule) -> Int {
    switch rule {
    case .length(let length): Swift.max(0, entries().count - Int(length))
    case .first(let id): id.previous.map { entries(through: $0).count } ?? 0
    }
  }

  /// Before cluster version 3, `~` removes blocks of a hundred, counted from the first entry ever.
  fileprivate func version2Cut(_ rule: StreamTrim.Rule, _ trim: StreamTrim) -> StreamCut {
    var count = Swift.min(Int64(excess(rule)), trim.limit ?? .max)
    if trim.isApproximate {
      count -= Int64(UInt64(bitPattern: stream.added &- Int64(entries().count) &+ count) % 100)
    }
    return StreamCut(entryCount: Int(Swift.max(0, count)))
  }

  private static var searchedMin: Int { 200 }

  /// Takes whole nodes while the rule and the limit allow it; without `~`, also the rest.
  fileprivate func cut(_ rule: StreamTrim.Rule, _ trim: StreamTrim) -> StreamCut {
    let excess = excess(rule)
    var cut = StreamCut()
    if case .length = rule, excess == 0 { return cut }
    let (start, nodes) = (entries().lowerBound, nodes)
    // Without a limit, the nodes well before the end of the cut need no look.
    if trim.limit == nil, !trim.isApproximate {
      var high = nodes.count
      while excess > Self.searchedMin, cut.nodeCount < high {
        let middle = (cut.nodeCount + high) / 2
        if entries(through: node(at: nodes.lowerBound + middle).last).count < excess {
          cut.nodeCount = middle + 1
        } else {
          high = middle
        }
      }
    }
    while true {
      let recorded = nodes.dropFirst(cut.nodeCount).first
      let (next, end) = (start + cut.entryCount, endOfOlderEntries(before: recorded))
      let isDerived = trim.isApproximate && next < end && cut.entryCount < excess
      guard let node = isDerived ? derivedNode(of: next..<end) : recorded.map({ self.node(at: $0) })
      else { break }
      let count = Swift.max(cut.entryCount, entries(through: node.last).count)
      let isObsolete =
        switch rule {
        case .length: count <= excess
        case .first(let id): node.last < id
        }
      guard isObsolete, count <= trim.limit ?? .max else { break }
      cut.entryCount = count
      if !isDerived { cut.nodeCount += 1 }
    }
    if !trim.isApproximate { cut.entryCount = excess }
    return cut
  }
}

/// XTRIM.
extension Shard {
  /// Trims the start of a stream; returns the number of entries removed.
  mutating func shorten(_ key: RawSpan, _ trim: StreamTrim) -> Int64 {
    guard let rule = trim.rule else { return 0 }
    let hasNodes = clusterVersion.has(.redis74Streams)
    let found = withStream(at: key) { stream -> (cut: StreamCut, entry: Int, node: Int)? in
      let cut = hasNodes ? stream.cut(rule, trim) : stream.version2Cut(rule, trim)
      guard cut.entryCount + cut.nodeCount > 0 else { return nil }
      return (cut, stream.entries().lowerBound, stream.nodes.lowerBound)
    }
    guard let (cut, firstEntry, firstNode) = found else { return 0 }
    _ = table.edit(key, .stream, creates: false) { edit in
      edit.remove(range: firstNode..<firstNode + cut.nodeCount)
      edit.remove(range: firstEntry..<firstEntry + cut.entryCount)
    }
    if cut.entryCount > 0 { notify(.stream, "xtrim", key) }
    return Int64(cut.entryCount)
  }

  mutating func trimStream(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let trim = StreamTrim(call, isAdding: false, &reply),
      trim.isValid(isAdding: false, &reply)
    else { return }
    guard admits(call[0], .stream, &reply) else { return }
    reply.appendInteger(shorten(call[0], trim))
  }
}
