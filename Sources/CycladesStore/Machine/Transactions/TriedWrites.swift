/// What the trials of an interactive transaction have written in one shard, so that later trials and
/// the commit need not run those calls again.
///
/// The keys stay locked, and a call always follows the same writes to them; see ``CallGraph``. So the
/// number of the last call that has written a key determines its value.
///
/// It is not replicated. A replica without it runs the calls, with the same result.
final class TriedWrites {
  /// What stands in for a call.
  struct Shortcut {
    let journal: EventJournal
    /// The keys whose kept values are this call's. Later shortcuts have those of its other keys.
    let keys: [[UInt8]]
  }

  private var calls: [UInt32: (keys: [[UInt8]], journal: EventJournal)] = [:]
  /// From the last trial that has written each key. Without a set, the key was left unchanged.
  private var values: [[UInt8]: (writer: UInt32, set: WriteSet?)] = [:]
  /// In the current trial, the last writer of each key, and the keys whose values cannot be kept.
  private var writers: [[UInt8]: UInt32] = [:]
  private var inexactKeys: Set<[UInt8]> = []

  /// For each of the calls of a trial or a commit, its shortcut if it need not run.
  ///
  /// A call that runs must find the same table on every replica. So a write is skipped only if the
  /// values of all its keys are installed before that.
  func shortcuts(for list: [Call]) -> [Shortcut?] {
    var shortcuts = [Shortcut?](repeating: nil, count: list.count)
    if calls.isEmpty { return shortcuts }
    var installed: Set<[UInt8]> = []
    for (index, call) in list.enumerated().reversed() {
      if call.isReplay, let (keys, journal) = calls[call.number] {
        let own = keys.filter { values[$0]?.writer == call.number }
        installed.formUnion(own)
        if keys.allSatisfy(installed.contains) {
          shortcuts[index] = Shortcut(journal: journal, keys: own)
          continue
        }
      }
      switch call.kind {
      case .builtIn where call.isReplay: break
      case .install: installed.subtract(call.loans.map(\.key))
      default: installed = []
      }
    }
    return shortcuts
  }

  /// Hands over the value that a shortcut names; `nil` if the key is unchanged.
  func takeValue(of key: [UInt8]) -> WriteSet? {
    guard let value = values.removeValue(forKey: key) else { return nil }
    writers[key] = value.writer
    return value.set
  }

  /// Records a write that has run on trial.
  ///
  /// - Parameter isExact: whether a commit that runs it is sure to leave the same values.
  func note(_ number: UInt32, keys: [[UInt8]], _ journal: EventJournal, isExact: Bool) {
    guard isExact, inexactKeys.isDisjoint(with: keys) else {
      calls[number] = nil
      return inexactKeys.formUnion(keys)
    }
    calls[number] = (keys, journal)
    for key in keys { writers[key] = number }
  }

  /// Ends a trial. Without its values, all earlier ones are forgotten too.
  func endTrial(_ written: WriteSet?) {
    defer { (writers, inexactKeys) = ([:], []) }
    guard let sets = written?.split() else { return (calls, values) = ([:], [:]) }
    for (key, writer) in writers where !inexactKeys.contains(key) {
      values[key] = (writer, sets[key])
    }
  }
}
