import CycladesReplication
import CycladesStore

/// The scripts that a node has seen, for clients that call them by name.
///
/// Shards know nothing of it: they get every script as a text. A name that a node does not know it asks the others
/// for; see ``ScriptDirectory``.
struct ScriptCache {
  private var texts: [String: [UInt8]] = [:]
  private var byteCount = 0

  /// In bytes of all texts. Behind that the node begins anew, as after SCRIPT FLUSH.
  private static let bytesMax = 16 << 20

  subscript(name: String) -> [UInt8]? { texts[name.lowercased()] }

  /// Remembers a script; returns its name, and whether it is new.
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
