import CycladesReplication
import CycladesClient
import CycladesStore
import FoundationEssentials

/// Writes snapshots into a cluster in two passes: `check` reads everything and writes nothing, then
/// `write` does.
struct Importer {
  struct Options {
    var follows: Bool
    var addsToKeys: Bool
    var allowsPartial: Bool
  }

  /// The metadata of each snapshot; set by `check`.
  private(set) var metadata: [RedisDump.Metadata] = []
  var keysWritten: Int { written.count }
  /// Whether keys were left out in the databases that the cluster has.
  var hasSkippedKeys: Bool { !skipped.isEmpty }
  /// The databases that have keys to import.
  private(set) var databases: Set<Int> = []

  private let snapshots: [SourceSnapshot]
  private let options: Options
  private let terminal: Terminal
  /// Both passes expire keys by this time. Keys of a followed server expire only when it deletes
  /// them.
  private let now: UInt64
  /// The positions, among the keys of all snapshots, of those that cannot be imported.
  private var skipped: Set<Int> = []
  private var problems = (count: 0, first: "")
  private var written = WrittenKeys()

  private static let problemsShownMax = 20
  private static var clock: UInt64 { UInt64(Date().timeIntervalSince1970 * 1000) }

  init(_ snapshots: [SourceSnapshot], _ options: Options, _ terminal: Terminal) {
    (self.snapshots, self.options, self.terminal) = (snapshots, options, terminal)
    now = options.follows ? 0 : Self.clock
  }

  private func isExpired(_ key: RedisDump.Key) -> Bool {
    !options.follows && key.deadline ?? .max <= now
  }

  private func commands(of key: RedisDump.Key) -> [[[UInt8]]] {
    // SET replaces a key of any type.
    let mustDelete = options.addsToKeys && key.commands[0][0] != Array("SET".utf8)
    return (mustDelete ? [[Array("DEL".utf8), key.name]] : [])
      + (options.follows ? key.commands.map { SuspendedTTLs.suspending($0) } : key.commands)
  }

  // MARK: Checking

  /// Throws if a snapshot is corrupt, or if anything would be left out and that is not allowed.
  mutating func check(against limits: inout TargetLimits) async throws {
    var (seen, position, beyondDatabases) = (KeySet(), 0, 0)
    for snapshot in snapshots {
      let found = try await snapshot.read(now: now) { reader, size in
        while let key = try reader.next() {
          position += 1
          if position.isMultiple(of: 256) {
            terminal.progress(
              Double(reader.offset) / Double(size), "checking, \(position.grouped) keys")
            // Lets the changes of a followed server be received on a single core.
            await Task.yield()
          }
          if isExpired(key) || key.commands.isEmpty && key.unsupported == nil { continue }
          if key.database >= KeyName.databaseCount {
            beyondDatabases += 1
          } else if let obstacle = Self.obstacle(to: key, in: snapshot)
            ?? limits.admit(commands(of: key), creating: key.name)
          {
            skipped.insert(position)
            report("\(key.label) \(obstacle)")
          } else {
            guard seen.insert(key.name, database: key.database) else {
              throw CommandFailure("\(snapshot.name) is corrupt: \(key.label) occurs twice")
            }
            databases.insert(key.database)
          }
        }
        return reader.metadata
      }
      metadata.append(found)
      for message in found.missingKeys { report("\(snapshot.name): \(message)") }
    }
    for what in Set(metadata.flatMap(\.leftOut)).sorted() { report(what) }
    if beyondDatabases > 0 {
      report("\(beyondDatabases.grouped) keys of databases above \(KeyName.databaseCount - 1)")
    }
    for message in limits.memoryShortages { report(message) }
    guard problems.count == 0 || options.allowsPartial else {
      let more = problems.count > 1 ? " (and \((problems.count - 1).grouped) more)" : ""
      throw CommandFailure(
        "cannot import everything: \(problems.first)\(more). Fix that, or use --allow-partial to import the rest"
      )
    }
  }

  private static func obstacle(to key: RedisDump.Key, in snapshot: SourceSnapshot) -> String? {
    if let reason = key.unsupported { return reason }
    guard KeyName.database(of: key.name) == key.database else {
      return "begins with the prefix that Cyclades reserves for numbered databases"
    }
    guard let slots = snapshot.slots else { return nil }
    let name = KeyName.own(key.name)
    let slot = Int(KeySlot(name.rawSpan).rawValue)
    return slots.contains(slot)
      ? nil : "is on \(snapshot.name), which does not own its hash slot \(slot)"
  }

  private mutating func report(_ problem: String) {
    problems.count += 1
    if options.allowsPartial {
      terminal.line("left out: \(problem)")
    } else if problems.count == 1 {
      problems.first = problem
    } else if problems.count <= Self.problemsShownMax {
      terminal.line("cannot import: \(problem)")
    }
  }

  // MARK: Writing

  /// Loads the function libraries, all or none. It comes before the keys, because only the cluster
  /// can tell whether it accepts them.
  func loadFunctions(into cluster: TargetCluster) async throws {
    // Each master of a cluster has the same ones.
    var seen: Set<[UInt8]> = []
    let codes = metadata.flatMap(\.functions).filter { seen.insert($0).inserted }
    if codes.isEmpty { return }
    var dialogue = try await cluster.dialogue()
    for group in options.allowsPartial ? codes.map({ [$0] }) : [codes] {
      let request = [
        Array("FUNCTION".utf8), Array("RESTORE".utf8), FunctionLibraries.dump(ofCodes: group),
        Array("REPLACE".utf8),
      ]
      do {
        _ = try await dialogue.ask(request, within: .seconds(30))
      } catch let error as StoreServerError {
        guard options.allowsPartial else {
          throw CommandFailure(
            "the cluster refused the function libraries: \(error). Fix that, or use --allow-partial to import the rest"
          )
        }
        terminal.line("left out: a function library (\(error))")
      }
    }
  }

  /// Writes the keys that `check` accepted, and confirms that the cluster has them.
  mutating func write(into cluster: TargetCluster) async throws {
    var position = 0
    for snapshot in snapshots {
      _ = try await snapshot.read(now: now) { reader, size in
        try await cluster.write {
          var batch = KeyBatch()
          while !batch.isFull, let key = try reader.next() {
            position += 1
            guard !isExpired(key), !key.commands.isEmpty, key.database < KeyName.databaseCount,
              !skipped.contains(position)
            else { continue }
            batch.add(commands(of: key))
          }
          written.add(batch)
          terminal.progress(Double(reader.offset) / Double(size), "\(keysWritten.grouped) keys")
          return batch.keyCount > 0 ? batch : nil
        }
      }
    }
    terminal.clear()
    guard let shortfall = try await written.shortfall(in: cluster) else { return }
    guard options.allowsPartial else { throw CommandFailure(shortfall) }
    terminal.line("warning: \(shortfall)")
  }
}
