import CycladesReplication
import CycladesStore

/// The scripts that a node has seen, by SHA-1, for EVALSHA.
///
/// Shards do not use it: they get the source of every script. `ScriptDirectory` asks other nodes
/// for scripts that are missing.
struct ScriptCache {
  private var texts: [String: [UInt8]] = [:]
  private var byteCount = 0

  /// The limit on all sources, in bytes. Beyond it the cache is emptied, as by SCRIPT FLUSH.
  private static let bytesMax = 16 << 20

  subscript(name: String) -> [UInt8]? { texts[name.lowercased()] }

  /// Caches a script, and returns its SHA-1 and whether it is new.
  @discardableResult
  mutating func note(_ text: RawSpan) -> (name: String, isNew: Bool) {
    let name = Script.name(of: text)
    if texts[name] != nil { return (name, false) }
    if byteCount + text.byteCount > Self.bytesMax { self = ScriptCache() }
    texts[name] = [UInt8](copying: text)
    byteCount += text.byteCount
    return (name, true)
  }

  mutating func removeAll() { self = ScriptCache() }
}
