import CycladesSimulator
import Testing

@Suite("Strict serializability")
struct AppendHistoryTests {
  /// Checks a history in a short notation.
  ///
  /// `x+1` appends 1 to x, and `x=12` reads the list 1, 2. Transactions around `|` are concurrent, those
  /// around `,` are pipelined, and `;` waits for all replies. `?` is an unknown outcome, and `!` not done.
  private func check(_ text: String) -> String? {
    var (history, connection) = (AppendHistory(), 0)
    for phase in text.split(separator: ";") {
      let calls = phase.split(separator: "|").flatMap { pipeline in
        connection += 1
        return pipeline.split(separator: ",").map { (history.begin(connection: connection), $0) }
      }
      for (number, words) in calls {
        let operations = words.split(separator: " ").map { word -> AppendHistory.Operation in
          let (key, values) = (Int(word.utf8.first!), word.compactMap(\.wholeNumberValue))
          return word.contains("+")
            ? .append(key: key, value: values[0], length: nil) : .read(key: key, values: values)
        }
        history.end(
          number, words.contains("?") ? .unknown : words.contains("!") ? .notDone : .done,
          operations)
      }
    }
    return history.check()
  }

  @Test(arguments: [
    "x+1 y+2; x=1 y=2", "x+1 y+2 | x= y= | x=1 y=2", "x+1 | x+2; x=21", "x+1 y+2?; x= y=; x=1 y=2",
    "x+1!; x=", "x+1, y+2 | x=1 y=", "x+1 | y+2 | x= y=2", "x= x+1 x=1",
  ])
  func accepts(history: String) { #expect(check(history) == nil) }

  @Test(arguments: [
    ("fractured read", "x+1 y+2 | x=1 y="), ("stale read", "x+1; x="),
    ("write skew", "x= y+1 | y= x+2"), ("lost update", "x= x+1 | x= x+2; x=12"),
    ("dirty write", "x+1 y+1 | x+2 y+2; x=12 y=21"), ("long fork", "x+1 | y+2 | x=1 y= | x= y=2"),
    ("aborted read", "x+1!; x=1"), ("intermediate read", "x+1 x+2 | x=1"),
    ("duplicate", "x+1?; x=11"), ("lost write", "x+1; x=1; x+2; x=2"),
    ("half of an unknown outcome", "x+1 y+2?; x=1; y="), ("read from the future", "x=1; x+1"),
    ("reordered writes", "x+1, y+2 | x= y=2"), ("reordered reads", "x+1 y+2 | x=1, y="),
    ("own write missed", "x+1 x="),
  ])
  func rejects(anomaly: String, history: String) { #expect(check(history) != nil, "\(anomaly)") }
}
