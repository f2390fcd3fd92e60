public import CycladesActors
import CycladesMapReduce
import CycladesState

/// The rows that a job takes from the actors of a backup or a snapshot. Each task reads whole shards.
///
/// ```swift
/// jobs.register(Revenue.self, reading: .states(of: Invoice.self))
/// jobs.register(Postings.self, reading: .rows(of: Ledger.self) { _, state in state.entries })
/// ```
public struct ActorRows<Row>: Sendable {
  fileprivate typealias Emit = (Row, _ name: () -> String) throws -> Void
  fileprivate typealias Step = (BackupFileReader, BackupFileReader.Read, Emit) throws -> Bool

  let type: any DurableActor.Type
  /// `nil` for messages.
  private let keyPrefix: String?
  private let makeStep: @Sendable () throws -> Step

  /// Any number of rows for each actor of a type: its key with its state, or the entries of a durable collection.
  ///
  /// - Parameters:
  ///   - type: The type of the actors.
  ///   - keyPrefix: What their keys begin with.
  ///   - rows: Gets each key and its migrated state. Throwing fails the job.
  public static func rows<Actor: DurableActor, Rows: Sequence<Row> & SendableMetatype>(
    of type: Actor.Type, keyPrefix: String = "",
    _ rows: @escaping @Sendable (_ key: String, Actor.State) throws -> Rows
  ) -> ActorRows where Rows.Iterator: SendableMetatype {
    reading(type, keyPrefix) { key, state, emit in
      for row in try rows(key, state) { try emit(row) }
    }
  }

  /// The migrated state of each actor of a type, whose key begins with a prefix.
  public static func states<Actor: DurableActor>(of type: Actor.Type, keyPrefix: String = "")
    -> ActorRows where Row == Actor.State
  {
    reading(type, keyPrefix) { _, state, emit in try emit(state) }
  }

  private static func reading<Actor: DurableActor>(
    _ type: Actor.Type, _ keyPrefix: String,
    _ rows: @escaping @Sendable (String, Actor.State, (Row) throws -> Void) throws -> Void
  ) -> ActorRows {
    ActorRows(type: type, keyPrefix: keyPrefix) {
      let states = try StateReader<Actor>()
      return { file, read, emit in
        try file.readStates(read, as: states) { key, state in
          let name = { StateReader<Actor>.address(key).description }
          do { try rows(key, state) { try emit($0, name) } } catch  where !(error is MapReduceError)
          {
            throw MapReduceError(.input, "the rows of \(name()) cannot be made", cause: error)
          }
        }
      }
    }
  }
}

extension ActorRows where Row == ActorMessage {
  /// Each message to an actor of a type that was sent and has not taken effect: on its way, in a mailbox or set
  /// aside. With the states of the same instant, nothing is missed or counted twice.
  public static func messages<Actor: DurableActor>(to type: Actor.Type) -> ActorRows {
    ActorRows(type: type, keyPrefix: nil) {
      let name = Actor.typeName
      return { file, read, emit in
        try file.readMessages(read) { message in
          guard message.type == name else { return }
          try emit(message) { "the message \(message.method) to \(message.actor)" }
        }
      }
    }
  }
}

extension ActorRows: RowFileFormat {
  package func plan(_ paths: [String]) throws -> [UInt8] {
    func split(_ path: String) -> (folder: String, name: Substring) {
      guard let slash = path.lastIndex(of: "/") else { return (".", path[...]) }
      return (String(path[..<slash]), path[slash...].dropFirst())
    }
    let folders = Dictionary(grouping: paths) { split($0).folder }.sorted { $0.key < $1.key }
    var files: [String: BackupFile] = [:]
    // An archive has folders below its own, which names the mistake better.
    for (folder, given) in folders {
      let all: [BackupFile]
      do {
        all = try BackupFile.all(in: folder, type: type.typeName, readsMessages: keyPrefix == nil)
      } catch {
        throw MapReduceError(
          .input, "this job reads a backup of actors, but was given '\(given[0])'", cause: error)
      }
      guard files.isEmpty, Set(given).count == given.count else {
        throw MapReduceError(
          .usage, "two backups in one table would count actors twice; give only '\(folders[0].key)'"
        )
      }
      let byName = Dictionary(given.map { (split($0).name, $0) }) { first, _ in first }
      for file in all {
        guard let path = byName[split(file.path).name] else {
          throw MapReduceError(
            .usage, "the input lacks \(file.path); give the whole folder of the backup")
        }
        files[path] = file
      }
    }
    return try StateCodec.codable().encode(files)
  }

  package func makeReader(plan: [UInt8]) throws -> any RowFileReader<Row> {
    try Reader(files: StateCodec.codable().decode(plan), step: makeStep()) {
      [type, keyPrefix] file in
      keyPrefix.map { BackupFileReader(statesIn: file, type: type.typeName, keyPrefix: $0) }
        ?? BackupFileReader(messagesIn: file)
    }
  }

  private final class Reader: RowFileReader {
    private let files: [String: BackupFile]
    private let readOn: Step
    private let open: (BackupFile) -> BackupFileReader
    private var file: BackupFileReader?

    init(
      files: [String: BackupFile], step: @escaping Step,
      open: @escaping (BackupFile) -> BackupFileReader
    ) {
      self.files = files
      readOn = step
      self.open = open
    }

    func begin(_ path: String) -> Bool {
      file = files[path].map(open)
      return file != nil
    }

    func step(read: BackupFileReader.Read, emit: Emit) throws -> Bool {
      guard let file else { return false }
      do { return try readOn(file, read, emit) } catch
        where error is ActorError || error is ReplicationError
      {
        // No option may skip it, because a sum without it would look whole.
        throw MapReduceError(.input, "the actors cannot be read", cause: error)
      }
    }
  }
}
