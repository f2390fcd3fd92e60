import CycladesOperations
import CycladesState

/// What a reader needs to know of the file of one shard in a backup.
package struct BackupFile: Codable, Sendable {
  package let path: String
  fileprivate let summary: BackupDirectory.Summary
  /// By target, how far the shard's outgoing messages have arrived.
  fileprivate var delivered: [Int: UInt64] = [:]

  init(_ shard: Int, of backup: AppBackup) {
    path = "\(backup.directory.path)/\(BackupDirectory.fileName(shard))"
    summary = backup.manifest.shards[shard]
  }

  /// The files of a backup that has a type.
  ///
  /// - Parameter readsMessages: Whether to find out which messages have arrived, for which it reads all files.
  package static func all(in folder: String, type: String, readsMessages: Bool) throws
    -> [BackupFile]
  {
    let backup = try AppBackup(actorsAt: folder)
    try backup.check(has: type)
    var files = backup.shards.map { BackupFile($0, of: backup) }
    for shard in backup.shards where readsMessages {
      try backup.readActors(of: shard, .none) { (_, _, _: StoredState) in
      } record: {
        guard case .delivered(let source, let index) = $0, files.indices.contains(source) else {
          return
        }
        files[source].delivered[shard] = index
      }
    }
    return files
  }
}

/// Reads a `BackupFile` a part at a time. Each step returns false at the end, and changes nothing if `read`
/// throws.
package final class BackupFileReader {
  package typealias Read = (_ count: Int, _ offset: Int) throws -> [UInt8]

  private let file: BackupFile
  private var parts: BackupDirectory.PartCursor
  private var parser: ActorItemParser<StoredState>

  init(_ file: BackupFile, _ selection: StateSelection, readsRecords: Bool = false) {
    self.file = file
    parts = .init(name: file.path, expecting: file.summary)
    parser = ActorItemParser(name: file.path, selection, readsRecords: readsRecords)
  }

  package convenience init(statesIn file: BackupFile, type: String, keyPrefix: String) {
    self.init(file, StateSelection(type: type, keyPrefix: keyPrefix))
  }

  package convenience init(messagesIn file: BackupFile) {
    self.init(file, .none, readsRecords: true)
  }

  func step(
    _ read: Read, flat: (_ key: RawSpan, _ bytes: RawSpan) throws -> Bool = { _, _ in false },
    state: (_ key: String, StoredState) throws -> Void,
    record: (ActorRecord) throws -> Void = { _ in }
  ) throws -> Bool {
    guard let part = try parts.next(read).get() else {
      try parser.finish()
      return false
    }
    try parser.parse(part, flat: flat, state: { try state($1, $2) }, record: record)
    return true
  }

  package func readStates<Actor>(
    _ read: Read, as reader: StateReader<Actor>, _ body: (_ key: String, Actor.State) throws -> Void
  ) throws -> Bool {
    let codec = reader.shared.codec
    return try step(
      read,
      flat: { key, bytes in
        let state: Actor.State
        do { state = try codec.decode(bytes) } catch { return false }
        try body(String(copying: key), state)
        return true
      }, state: { key, stored in try body(key, reader.waitForState(stored, key: key)) })
  }

  /// Over all files, each message of the app that has not taken effect comes once.
  package func readMessages(_ read: Read, _ body: (ActorMessage) throws -> Void) throws -> Bool {
    try step(
      read, state: { _, _ in },
      record: { record in
        if case .outgoing(_, let target, let index) = record, index <= file.delivered[target] ?? 0 {
          return
        }
        if let message = ActorMessage(record), message.isOfApp { try body(message) }
      })
  }
}

extension ActorMessage {
  /// `nil` for a record of something else.
  init?(_ record: ActorRecord) {
    var message = Message(number: 0, invocation: Invocation(method: ""))
    let found: ActorRecord.Message
    var isSetAside = false
    switch record {
    case .waiting(let waiting, let failures, let crashes):
      found = waiting
      message.failures = failures
      message.crashes = crashes
      message.lastFailure = waiting.lastFailure
    case .outgoing(let outgoing, _, _): found = outgoing
    case .setAside(let held, let reason):
      found = held
      message.lastFailure = .init(time: 0, reason: reason)
      isSetAside = true
    default: return nil
    }
    message.invocation = found.invocation
    message.timer = found.timer.map { ExactString($0) }
    self.init(message, to: found.actor, isSetAside: isSetAside)
  }

  /// False for the upkeep of unique indexes.
  var isOfApp: Bool { method != IndexCall.method }
}
