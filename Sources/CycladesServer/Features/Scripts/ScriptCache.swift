import CycladesReplication
import CycladesStore

/// The scripts that a node has seen, by SHA-1, for EVALSHA.
///
/// Shards do not use it: they get the source of every script. `ScriptDirectory` asks other nodes
/// for scripts that are missing.
struct ScriptCache {
  private var sources: [String: ScriptSource] = [:]
  private var byteCount = 0

  /// The limit on all sources, in bytes. Beyond it the cache is emptied, as by SCRIPT FLUSH.
  private static let bytesMax = 2 * ScriptBatch.sourceBytesMax

  subscript(name: String) -> ScriptSource? { sources[name.lowercased()] }

  /// Caches a script, and returns it with its SHA-1 and whether it is new.
  mutating func note(_ text: RawSpan) -> (source: ScriptSource, name: String, isNew: Bool) {
    let name = Script.name(of: text)
    if let source = sources[name] { return (source, name, false) }
    if byteCount + text.byteCount > Self.bytesMax { self = ScriptCache() }
    let source = ScriptSource([UInt8](copying: text))
    sources[name] = source
    byteCount += text.byteCount
    return (source, name, true)
  }

  mutating func removeAll() { self = ScriptCache() }
}
