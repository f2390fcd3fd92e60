import Dispatch
import Synchronization

private let turn = DispatchQueue(label: "planted bug")
/// The position in `allCases`, or -1.
private let current = Atomic(-1)
private let names = PlantedBug.allCases.map(\.rawValue)

/// Whether a search has planted this bug.
package func planted(_ name: StaticString) -> Bool {
  let position = current.load(ordering: .relaxed)
  guard position >= 0, names[position].utf8.count == name.utf8CodeUnitCount else { return false }
  return names[position] == name.description
}

extension PlantedBug {
  /// Runs `body` with this bug in the whole process, so callers take turns.
  package func plant<Result>(_ body: () throws -> Result) rethrows -> Result {
    try turn.sync {
      current.store(names.firstIndex(of: rawValue)!, ordering: .relaxed)
      defer { current.store(-1, ordering: .relaxed) }
      return try body()
    }
  }

  /// Prints the line that `make bugs` expects of every bug.
  package func reportFound(seed: UInt64, _ symptom: Any) {
    print("\(rawValue): found by seed \(seed), \("\(symptom)".prefix { $0 != "\n" }.prefix(100))")
  }
}
