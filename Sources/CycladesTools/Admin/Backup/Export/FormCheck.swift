import CycladesOperations

/// Keeps an export from passing off the states of two releases as one table. An export has no code of the app, so
/// it cannot migrate them.
struct FormCheck {
  /// What the leader of the shard that is being read knew; see `ActorRecord.outdatedTypes`.
  private var outdated: [String]?
  private let appVersion: Int
  /// By type, that of its first state in a shard whose leader did not know.
  private var outlines: [String: [String]] = [:]
  private var varying: Set<String> = []

  init(appVersion: Int) { self.appVersion = appVersion }

  mutating func beginShard() { outdated = nil }
  mutating func note(outdated types: [String]) { outdated = types }

  mutating func check(_ state: EncodedValue, of type: String) throws {
    if let outdated {
      guard outdated.contains(type) else { return }
      throw refusal(
        "states of \(type.debugDescription) were stored in an earlier form, which only the app can migrate"
      )
    }
    guard !varying.contains(type), case let outline = state.outline else { return }
    guard let first = outlines[type] else { return outlines[type] = outline }
    if first == outline { return }
    // Optional fields and dictionaries differ too, so only a new app version makes a migration likely.
    guard appVersion == 1 else {
      throw refusal(
        "states of \(type.debugDescription) differ in their fields, and the backup does not tell whether a "
          + "migration was finished")
    }
    varying.insert(type)
  }

  var warnings: [String] {
    varying.sorted().map {
      "the rows of \($0.debugDescription) differ in their fields. If a release has changed the type, read "
        + "them with `ActorBackup`"
    }
  }

  private func refusal(_ cause: String) -> CommandFailure {
    CommandFailure(
      "\(cause). Call `finishMigration` and take another backup, read this one with `ActorBackup`, or give "
        + "--as-stored for rows in mixed forms")
  }
}
