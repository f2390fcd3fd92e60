import CycladesOperations
import CycladesReplicated
import CycladesState

/// One actor as a backup has it, and the built-in calls that make it so again.
struct ActorImage: Sendable {
  /// `nil` for an actor that had only timers.
  let state: StoredState?
  /// With their deadlines in place of delays.
  private let timers: [TurnEffects.Timer]
  private let appVersion: SmallBytes
  /// The indexes of the caller's release, and the entries of the state.
  var indexed: (ids: [IndexID], entries: IndexEntries) = ([], IndexEntries())

  /// Whether the caller's release stores the state in another form.
  var isOutdated = false

  /// Its arguments are the app version, a part of a `StateUpload` or no bytes, and with the last
  /// part the timers. For a type with indexes, their IDs and the entries follow.
  static let method = "restore from a backup"

  /// `nil` if the backup does not have the actor. It reads the file of one shard.
  init?(_ actor: ActorAddress, in backup: AppBackup) throws {
    var found: StoredState?
    var timers: [TurnEffects.Timer] = []
    let selection = StateSelection(type: actor.type, keyPrefix: actor.key)
    try backup.readActors(of: actor.key.shard(among: backup.shards.count), selection) {
      (type, key, state: StoredState) in
      if ActorAddress(type: type, key: key) == actor { found = state }
    } record: { record in
      switch record {
      case .timer(let message, let deadline) where message.actor == actor:
        timers.append(.init(message, deadline: deadline))
      case .waiting(let message, _, _) where message.actor == actor && message.timer != nil:
        timers.append(.init(message, deadline: 0))
      default: break
      }
    }
    if found == nil, timers.isEmpty { return nil }
    state = found
    appVersion = try SmallBytes(encoding: backup.manifest.cut.appVersion)
    self.timers = timers
  }

  var timerInvocations: [Invocation] { timers.compactMap { $0.setting?.invocation } }

  func invocations(partBytes: Int) -> [Invocation] {
    let parts = state.map {
      StateUpload.parts(of: $0, id: .random(in: 0 ... .max), byteCountTarget: partBytes)
    }
    var all = (parts ?? [[]]).map {
      Invocation(method: Self.method, arguments: Arguments([appVersion, SmallBytes($0)]))
    }
    let lists = Reply.bytes(TurnEffects(timers: timers).appendLists)
    all[all.count - 1].arguments.append(SmallBytes(lists))
    guard !indexed.ids.isEmpty else { return all }
    all[all.count - 1].arguments.append(Self.encode(indexed.ids))
    all[all.count - 1].arguments.append(indexed.entries.bytes)
    return all
  }

  private static func encode(_ ids: [IndexID]) -> SmallBytes {
    SmallBytes(Reply.bytes { for id in ids { $0.append(littleEndian: id.rawValue) } })
  }

  /// Runs one of the calls, in turn with the actor's others.
  static func perform(_ run: MethodRun, indexes: [IndexID]) {
    var arguments = run.work.arguments.makeIterator()
    guard let version: Int = try? arguments.next()?.decoded(), version <= run.rules.appVersion
    else {
      return run.result = .failure(
        .coding,
        "the backup has a later app version than \(run.rules.appVersion), which is in force; "
          + "upgrade all nodes first")
    }
    let part = arguments.next() ?? .empty
    guard let effects = try? TurnEffects(restoring: arguments.next()) else {
      return run.result = .failure(.coding, "its timers are malformed; run compatible releases")
    }
    guard part.count + effects.byteCount <= run.rules.commitBytesMax else {
      return run.result = .failure(
        .tooLarge, "its timers or one of its values exceed `commandBytesMax`; raise that")
    }
    if effects.deletes, run.rules.maintainsIndexes, !indexes.isEmpty {
      guard arguments.next()?.elementsEqual(encode(indexes)) == true else {
        return run.result = .failure(
          .coding, "its leader's release has other indexes; restore it with that release")
      }
      run.newIndexEntries = IndexEntries(bytes: arguments.next() ?? .empty)
    }
    if effects.deletes { run.instance = nil }
    run.state = part.count == 0 ? nil : StateChange(bytes: part)
    run.effects = effects
  }
}
