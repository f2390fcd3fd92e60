import CycladesReplication
import CycladesStore

/// The scripts that a node has seen, by SHA-1, for EVALSHA.
///
/// Shards do not use it: they get every source through the log. `ScriptDirectory` asks other nodes
/// for scripts that are missing.
///
/// Scripts of SCRIPT LOAD and of EVAL have separate budgets, so neither kind evicts the other.
final class ScriptCache {
  private final class Entry {
    let source: ScriptSource
    let name: String
    let nameBytes: [UInt8]
    let nameDigest: UInt64
    var isLoaded = false
    var lastUse = 0

    init(_ text: RawSpan, name: String) {
      source = ScriptSource([UInt8](copying: text))
      self.name = name
      let bytes = Array(name.utf8)
      nameBytes = bytes
      nameDigest = StoredScripts.digest(of: bytes.rawSpan)
    }

    /// With the entry and its indexes.
    var byteCount: Int { source.bytes.count + 512 }
  }

  private var entries: [String: Entry] = [:]
  /// Indexes by a fast hash of the text and of the name, which save a SHA-1 or a string per call.
  private var byText: [UInt64: Entry] = [:]
  private var byName: [UInt64: Entry] = [:]
  private var evaluatedBytes = 0
  private var loadedBytes = 0
  private var useCount = 0
  private let evaluatedBytesMax: Int
  private let loadedBytesMax: Int

  init(evaluatedBytesMax: Int = 2 * ScriptBatch.sourceBytesMax, loadedBytesMax: Int = 256 << 20) {
    self.evaluatedBytesMax = evaluatedBytesMax
    self.loadedBytesMax = loadedBytesMax
  }

  func source(named name: RawSpan) -> ScriptSource? { entry(named: name).map(use) }

  func isLoaded(named name: RawSpan) -> Bool { entry(named: name)?.isLoaded == true }

  /// Caches a script, and returns it with its SHA-1 and whether it is new.
  func note(_ text: RawSpan) -> (source: ScriptSource, name: String, isNew: Bool) {
    if let entry = byText[StoredScripts.digest(of: text)] {
      let known = entry.source.bytes
      if text.isEqual(to: known.rawSpan) { return (use(entry), entry.name, false) }
    }
    let name = Script.name(of: text)
    if let entry = entries[name] { return (use(entry), name, false) }
    let entry = Entry(text, name: name)
    if evaluatedBytes + entry.byteCount > evaluatedBytesMax {
      evaluatedBytes = evict(loaded: false, keeping: evaluatedBytesMax / 2)
    }
    entries[name] = entry
    byText[entry.source.digest] = entry
    byName[entry.nameDigest] = entry
    evaluatedBytes += entry.byteCount
    return (use(entry), name, true)
  }

  /// Moves a cached script to those of SCRIPT LOAD.
  func markLoaded(named name: RawSpan) {
    guard let entry = entry(named: name), !entry.isLoaded else { return }
    if loadedBytes + entry.byteCount > loadedBytesMax {
      loadedBytes = evict(loaded: true, keeping: loadedBytesMax / 2)
    }
    entry.isLoaded = true
    evaluatedBytes -= entry.byteCount
    loadedBytes += entry.byteCount
  }

  private func entry(named name: RawSpan) -> Entry? {
    if let entry = byName[StoredScripts.digest(of: name)] {
      let known = entry.nameBytes
      if name.isEqual(to: known.rawSpan) { return entry }
    }
    return entries[String(decoding: name).lowercased()]
  }

  private func use(_ entry: Entry) -> ScriptSource {
    useCount += 1
    entry.lastUse = useCount
    return entry.source
  }

  /// Evicts the least recently used scripts of one kind, and returns the size of the others.
  private func evict(loaded isLoaded: Bool, keeping bytesMax: Int) -> Int {
    var kept = 0
    let candidates = entries.values.filter { $0.isLoaded == isLoaded }
    for entry in candidates.sorted(by: { $0.lastUse > $1.lastUse }) {
      if kept + entry.byteCount <= bytesMax {
        kept += entry.byteCount
      } else {
        entries[entry.name] = nil
        byText[entry.source.digest] = nil
        byName[entry.nameDigest] = nil
      }
    }
    return kept
  }
}
