internal import CycladesStateMachine

/// The unit in which a command gives a time.
enum TimeUnit: Int64 {
  case milliseconds = 1
  case seconds = 1000
}

/// What a command counts a time from.
enum TimeBase {
  /// From log time.
  case relative
  /// From 1970.
  case absolute
}

extension Reply {
  mutating func appendNotInteger() { appendError("ERR value is not an integer or out of range") }

  mutating func appendInvalidExpiry(_ call: borrowing Invocation) {
    appendError("ERR invalid expire time in '\(call.command.name)' command")
  }
}

extension Invocation {
  /// A time in an argument, converted to milliseconds since 1970; `nil` when it overflows.
  func deadline(_ value: Int64, _ unit: TimeUnit, _ base: TimeBase) -> Int64? {
    let (scaled, scaledOverflows) = value.multipliedReportingOverflow(by: unit.rawValue)
    let (sum, sumOverflows) = scaled.addingReportingOverflow(base == .relative ? time : 0)
    return scaledOverflows || sumOverflows ? nil : sum
  }

  /// An expiry time as the TTL family returns it.
  func time(until deadline: UInt64, _ unit: TimeUnit, _ base: TimeBase) -> Int64 {
    let milliseconds = base == .absolute ? Int64(deadline) : max(Int64(deadline) - time, 0)
    // Round without adding first, which would overflow for the latest expiry times.
    let seconds = milliseconds / 1000 + (milliseconds % 1000 >= 500 ? 1 : 0)
    return unit == .seconds ? seconds : milliseconds
  }
}

/// The EXPIRE and TTL families, and PERSIST.
extension Shard {
  /// Sets a key's expiry time, or deletes the key at once if log time has reached it.
  mutating func setExpiry(_ key: RawSpan, at deadline: Int64, _ call: borrowing Invocation) {
    if deadline <= call.time {
      _ = table.remove(key)
      notify(.generic, "del", key)
    } else {
      table.setDeadline(key, UInt64(deadline))
      notify(.generic, "expire", key)
    }
  }

  /// Removes a key's TTL; returns false if it has none or is missing.
  @discardableResult
  mutating func removeDeadline(_ key: RawSpan) -> Bool {
    guard table.deadline(of: key) != nil else { return false }
    table.setDeadline(key, nil)
    notify(.generic, "persist", key)
    return true
  }

  mutating func expire(
    _ call: borrowing Invocation, _ unit: TimeUnit, _ base: TimeBase, _ reply: inout Reply
  ) {
    var condition = ExpiryCondition()
    guard condition.read(call, 2..<call.count, &reply) else { return }
    guard let value = call[1].integer else { return reply.appendNotInteger() }
    guard let deadline = call.deadline(value, unit, base) else {
      return reply.appendInvalidExpiry(call)
    }
    let key = call[0]
    guard table.contains(key), condition.allows(deadline, replacing: table.deadline(of: key))
    else { return reply.appendInteger(0) }
    setExpiry(key, at: deadline, call)
    reply.appendInteger(1)
  }

  mutating func expiry(
    _ call: borrowing Invocation, _ unit: TimeUnit, _ base: TimeBase, _ reply: inout Reply
  ) {
    guard let entry = table.find(call[0], isUse: false) else { return reply.appendInteger(-2) }
    guard let deadline = entry.deadline else { return reply.appendInteger(-1) }
    reply.appendInteger(call.time(until: deadline, unit, base))
  }

  mutating func persist(_ call: borrowing Invocation, _ reply: inout Reply) {
    reply.appendInteger(removeDeadline(call[0]) ? 1 : 0)
  }
}

/// The options of the EXPIRE and HEXPIRE families.
struct ExpiryCondition {
  private var ifNone = false
  private var ifSome = false
  private var ifLater = false
  private var ifEarlier = false

  /// Reads some more options; returns false after replying with an error.
  mutating func read(_ call: borrowing Invocation, _ range: Range<Int>, _ reply: inout Reply)
    -> Bool
  {
    for index in range {
      if call.arguments.equals(index, "NX") {
        ifNone = true
      } else if call.arguments.equals(index, "XX") {
        ifSome = true
      } else if call.arguments.equals(index, "GT") {
        ifLater = true
      } else if call.arguments.equals(index, "LT") {
        ifEarlier = true
      } else {
        reply.appendUnsupportedOption(call[index])
        return false
      }
    }
    if ifNone && (ifSome || ifLater || ifEarlier) {
      reply.appendError(
        "ERR NX and XX, GT or LT options at the same time are not compatible")
      return false
    }
    if ifLater && ifEarlier {
      reply.appendError("ERR GT and LT options at the same time are not compatible")
      return false
    }
    return true
  }

  /// A key without a TTL counts as expiring infinitely late.
  func allows(_ deadline: Int64, replacing old: UInt64?) -> Bool {
    let current = old.map { Int64($0) }
    if ifNone && current != nil { return false }
    if ifSome && current == nil { return false }
    if ifLater && deadline <= current ?? .max { return false }
    if ifEarlier, let current, deadline >= current { return false }
    return true
  }
}
