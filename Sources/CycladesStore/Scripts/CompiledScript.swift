internal import CycladesStateMachine
internal import Synchronization

/// The bytecode of a script or library. Loading it is several times faster than compiling.
///
/// A run loads bytecode whether or not it was cached, and the steps of compiling are kept with it.
/// So the cache, which all shards of a process share, affects no result.
final class CompiledScript: Sendable {
  /// Empty if the source does not compile; a run then finds out why.
  let bytecode: [UInt8]
  /// What compiling costs.
  let steps: UInt64
  private let source: [UInt8]
  private let isLibrary: Bool

  /// Shorter sources get no bytecode. Many are generated for one call.
  static let sourceBytesMin = 512
  /// Beyond this size the cache is emptied.
  private static let cacheBytesMax = 32 << 20
  private static let cache = Mutex<(byHash: [UInt64: CompiledScript], byteCount: Int)>(([:], 0))

  private init(_ source: RawSpan, isLibrary: Bool) {
    self.source = source.array
    self.isLibrary = isLibrary
    (bytecode, steps) = Script.compile(source, isLibrary: isLibrary)
  }

  /// Compiles a source, unless it is cached.
  static func of(_ source: RawSpan, isLibrary: Bool) -> CompiledScript {
    let hash = StoredScripts.digest(of: source)
    if let cached = cache.withLock({ $0.byHash[hash] }), cached.isLibrary == isLibrary {
      let known = cached.source
      if source.isEqual(to: known.rawSpan) { return cached }
    }
    let compiled = CompiledScript(source, isLibrary: isLibrary)
    let byteCount = compiled.source.count + compiled.bytecode.count
    cache.withLock {
      if $0.byteCount + byteCount > cacheBytesMax { $0 = ([:], 0) }
      $0.byHash[hash] = compiled
      $0.byteCount += byteCount
    }
    return compiled
  }
}

/// The code that one EVAL runs.
struct ScriptCode {
  /// `nil` if it is the command's first argument.
  var source: [UInt8]?
  /// The function to call if the source is a library; otherwise empty.
  var function: [UInt8] = []
  var bytecode: [UInt8] = []
}
