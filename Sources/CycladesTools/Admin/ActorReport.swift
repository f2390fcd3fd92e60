import CycladesActors
import CycladesOperations
import CycladesState
import FoundationEssentials

/// What `cyclades actor show` prints. No character of the actor's can command a terminal.
struct ActorReport {
  private let found: StoredActor
  private let state: EncodedValue?
  /// Set-aside messages have them only in a running cluster.
  private let hasIDs: Bool

  init(_ found: StoredActor, hasIDs: Bool) throws {
    self.found = found
    state = try found.state(as: EncodedValue.self)
    self.hasIDs = hasIDs
  }

  var json: String {
    var line = JSONText()
    func add<Item>(_ name: String, _ items: [Item], _ fields: (Item) -> Void) {
      line.beginField(name)
      line.append("[")
      for item in items {
        line.separate()
        line.append("{")
        fields(item)
        line.append("}")
      }
      line.append("]")
    }
    line.append("{")
    line.add("type", found.actor.type)
    line.add("key", found.actor.key)
    if let state { line.add("state", state) } else { line.add("state", nil) }
    add("timers", found.timers) {
      line.add("name", $0.name)
      line.add("due", Self.text(of: $0.dueAt))
      line.addCall($0.method, $0.arguments.map { SmallBytes($0) })
    }
    add("mailbox", found.mailbox) {
      line.addCall($0.method, $0.arguments.map { SmallBytes($0) })
      line.add("timer", $0.timer)
      line.add("failures", $0.failureCount)
      line.add("lastError", $0.lastError)
    }
    add("setAside", found.setAside) {
      line.add("id", hasIDs ? $0.id : nil)
      line.addCall($0.method, $0.arguments.map { SmallBytes($0) })
      line.add("timer", $0.timer)
      line.add("reason", $0.reason)
    }
    line.append("}")
    return String(decoding: line.bytes, as: UTF8.self).escapingControls
  }

  var text: String {
    var value = JSONText()
    if let state { value.append(state) }
    let sections = [
      ["\(found.actor)".escapingControls]
        + (state == nil
          ? ["It has no stored state."] : value.indentedLines.map(\.escapingControls)),
      TextTable.lines(["TIMER", "DUE", "METHOD", "ARGUMENTS"], numeric: [], found.timers) {
        [$0.name, Self.text(of: $0.dueAt), $0.method, Self.text(of: $0.arguments)]
      },
      TextTable.lines(
        ["MAILBOX", "ARGUMENTS", "FAILURES", "LAST ERROR"], numeric: [2], found.mailbox
      ) {
        [
          Self.name($0.method, $0.timer), Self.text(of: $0.arguments), "\($0.failureCount)",
          $0.lastError ?? "-",
        ]
      },
      TextTable.lines(["SET ASIDE", "METHOD", "ARGUMENTS", "REASON"], numeric: [], found.setAside) {
        [
          hasIDs ? $0.id : "-", Self.name($0.method, $0.timer), Self.text(of: $0.arguments),
          $0.reason,
        ]
      },
    ]
    return sections.filter { !$0.isEmpty }.joined(separator: [""]).joined(separator: "\n")
  }

  private static func name(_ method: String, _ timer: String?) -> String {
    method + (timer.map { " of the timer \($0.debugDescription)" } ?? "")
  }

  private static func text(of date: Date) -> String {
    isoTime(milliseconds: UInt64(min(max(0, date.timeIntervalSince1970 * 1000), 1e18).rounded()))
  }

  /// A long one would widen every row of its table.
  private static func text(of arguments: [[UInt8]]) -> String {
    var list = JSONText()
    for argument in arguments { list.append(EncodedValue(bytes: SmallBytes(argument))) }
    let text = String(decoding: list.bytes, as: UTF8.self).unicodeScalars
    return text.count > 60 ? String(text.prefix(57)) + "..." : text.isEmpty ? "-" : String(text)
  }
}
