import CycladesMapReduce
import CycladesOperations
import CycladesReplication
import CycladesState

/// The files of an export, and their rows.
final class ExportTables {
  private final class Table {
    let file: OpenFile
    var text = JSONText()
    var rowCount = 0

    init(_ path: String) throws { file = try OpenFile(creating: path) }

    func flush() throws {
      try file.write(text.bytes)
      text.bytes.removeAll(keepingCapacity: true)
    }
  }

  private let folder: String
  private var tables: [String: Table] = [:]
  private var lastType = (name: "", file: "+.jsonl")

  /// `nil` if mixed forms are wanted.
  private(set) var forms: FormCheck?

  /// Half of what a job reads as one row.
  private static let rowBytesMax = 32 << 20

  init(in folder: String, forms: FormCheck?) {
    self.folder = folder
    self.forms = forms
  }

  /// Returns the number of rows of each file.
  func write(_ backup: AppBackup, progress: (_ completedShards: Int) -> Void) throws
    -> [String: Int]
  {
    if backup.manifest.cut.stateType == nil {
      try backup.readActors(
        progress: {
          forms?.beginShard()
          progress($0)
        }, state: addActor, record: add)
    } else {
      for shard in backup.shards {
        progress(shard)
        let contents = try SnapshotContents { try backup.forEachPart(of: shard, $0) }
        try addState(contents.state, of: shard)
        if let effects = contents.effects.stored { try add(effects, of: shard) }
      }
    }
    for table in tables.values {
      try table.flush()
      try table.file.sync()
    }
    return tables.mapValues(\.rowCount)
  }

  private func addRow(to file: String, _ columns: (inout JSONText) throws -> Void) throws {
    if tables[file] == nil { tables[file] = try Table("\(folder)/\(file)") }
    let table = tables[file]!
    table.text.append("{")
    try columns(&table.text)
    table.text.append("}\n")
    table.rowCount += 1
    if table.text.bytes.count >= 256 << 10 { try table.flush() }
  }

  // MARK: Actors

  /// Jobs skip a name that begins with `_` or a dot. Types may share a file, because rows name them.
  private static func file(ofType type: String) -> String {
    // The claims of unique indexes are no actors of the app.
    if type == "#unique" { return "_unique.jsonl" }
    let letters = type.unicodeScalars.prefix(60).enumerated().map { index, scalar in
      let isKept =
        scalar.properties.isAlphabetic || ("0"..."9").contains(scalar)
        || index > 0 && "_.-".unicodeScalars.contains(scalar)
      return isKept ? scalar : "+"
    }
    return String(String.UnicodeScalarView(letters)) + ".jsonl"
  }

  private func addActor(type: String, key: String, state: EncodedValue) throws {
    if type != lastType.name { lastType = (type, Self.file(ofType: type)) }
    try forms?.check(state, of: type)
    try add(state, as: "state", to: lastType.file, of: (type, key), at: [])
  }

  /// A row that would be too large for a job leaves the entries of its durable collections to rows of their own.
  ///
  /// - Parameter path: The fields and the position that lead to an entry.
  private func add(
    _ value: EncodedValue, as column: String, to file: String,
    of actor: (type: String, key: String),
    at path: [String]
  ) throws {
    var value = value
    try addRow(to: file) { row in
      row.add("type", actor.type)
      row.add("key", actor.key)
      if let index = path.last.flatMap({ Int($0) }) {
        row.add("collection", path.dropLast().joined(separator: "."))
        row.add("index", index)
      }
      let start = row.bytes.count
      row.add(column, value)
      guard row.bytes.count - start > Self.rowBytesMax else { return }
      row.bytes.removeSubrange(start...)
      value.detached = EncodedValue.Detached()
      row.add(column, value)
    }
    for (fields, entries) in value.detached?.collections ?? [] {
      for (index, entry) in entries.enumerated() {
        try add(
          entry, as: "entry", to: EncodedValue.Detached.file, of: actor,
          at: path + fields + ["\(index)"])
      }
    }
  }

  private func add(_ record: ActorRecord) throws {
    switch record {
    case .waiting(let message, _, _): try add(message, to: "_messages.jsonl", "setAside", nil)
    case .setAside(let message, let reason):
      try add(message, to: "_messages.jsonl", "setAside", reason)
    case .timer(let message, let deadline):
      try add(message, to: "_timers.jsonl", "due", isoTime(milliseconds: deadline))
    case .outdatedTypes(let types): forms?.note(outdated: types)
    case .idempotencyKey, .outgoing, .delivered, .indexCatalog, .indexEntries: break
    }
  }

  private func add(
    _ message: ActorRecord.Message, to file: String, _ column: String, _ value: String?
  ) throws {
    try addRow(to: file) { row in
      row.add("type", message.type)
      row.add("key", message.key)
      row.add("timer", message.timer)
      row.add(column, value)
      row.addCall(message.method, message.arguments)
    }
  }

  // MARK: Replicated states

  private func addState(_ bytes: [UInt8], of shard: Int) throws {
    func add(field: String?, key: String?, _ value: SmallBytes) throws {
      try addRow(to: "state.jsonl") {
        $0.add("shard", shard)
        $0.add("field", field)
        $0.add("key", key)
        $0.add("value", EncodedValue(bytes: value))
      }
    }
    let state = SmallBytes(bytes)
    guard EncodedValue(bytes: state).isWellFormed else {
      return try add(field: nil, key: nil, state)
    }
    try EncodedValue.forEachChild(of: state) { field, value in
      try EncodedValue.forEachChild(of: value) { try add(field: field, key: $0, $1) }
    }
  }

  private func add(_ effects: Effects.Stored, of shard: Int) throws {
    try effects.forEachTimer { name, command, deadline in
      try addRow(to: "_timers.jsonl") {
        $0.add("shard", shard)
        $0.add("timer", name)
        $0.add("due", isoTime(milliseconds: deadline))
        // A command follows a marker and a version.
        $0.add("command", EncodedValue(bytes: SmallBytes(Array(command.dropFirst(2)))))
      }
    }
    for type in effects.events.lastByType.keys.sorted() {
      var last: UInt64 = 0
      while last < effects.events.last {
        let found = effects.events.read(type, after: last)
        last = found.through
        for event in found.events {
          try addRow(to: "_events.jsonl") {
            $0.add("shard", shard)
            $0.add("index", Int(clamping: event.index))
            $0.add("type", type)
            $0.add("event", EncodedValue(bytes: SmallBytes(event.bytes)))
          }
        }
      }
    }
  }
}
