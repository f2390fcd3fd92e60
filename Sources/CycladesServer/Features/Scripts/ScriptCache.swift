import CycladesReplication
import CycladesStore

/// The scripts that a node has seen, by SHA-1, for EVALSHA.
///
/// Shards do not use it: they get every source through the log. `ScriptDirectory` asks other nodes
/// for scripts that are missing.
struct ScriptCache {
  private var sources: [String: ScriptSource] = [:]
  /// Indexes by a fast hash of the text and of the name, which save a SHA-1 or a string per call.
  private var byText: [UInt64: (source: ScriptSource, name: String)] = [:]
  private var byName: [UInt64: (source: ScriptSource, name: [UInt8])] = [:]
  private var byteCount = 0

  /// The limit on all sources, in bytes. Beyond it the cache is emptied, as by SCRIPT FLUSH.
  private static let bytesMax = 2 * ScriptBatch.sourceBytesMax

  func source(named name: RawSpan) -> ScriptSource? {
    if let (source, known) = byName[StoredScripts.digest(of: name)], name.isEqual(to: known.rawSpan)
    {
      return source
    }
    return sources[String(decoding: name).lowercased()]
  }

  /// Caches a script, and returns it with its SHA-1 and whether it is new.
  mutating func note(_ text: RawSpan) -> (source: ScriptSource, name: String, isNew: Bool) {
    if let (source, name) = byText[StoredScripts.digest(of: text)] {
      let known = source.bytes
      if text.isEqual(to: known.rawSpan) { return (source, name, false) }
    }
    let name = Script.name(of: text)
    if let source = sources[name] { return (source, name, false) }
    if byteCount + text.byteCount > Self.bytesMax { self = ScriptCache() }
    let (source, nameBytes) = (ScriptSource([UInt8](copying: text)), Array(name.utf8))
    sources[name] = source
    byText[source.digest] = (source, name)
    byName[StoredScripts.digest(of: nameBytes.rawSpan)] = (source, nameBytes)
    byteCount += text.byteCount
    return (source, name, true)
  }

  mutating func removeAll() { self = ScriptCache() }
}
