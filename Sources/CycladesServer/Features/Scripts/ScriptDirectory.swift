import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Finds scripts by their SHA-1, in this node's cache or at other nodes.
///
/// Applications load a script through one node and call it through any. So before a node replies
/// NOSCRIPT, it asks the nodes that it is connected to, with these notices:
///
/// ```
/// | NoticeKind u8 | 0 | reactor u8 | number u64 | SHA-1 [40] ... |   a lookup
/// | NoticeKind u8 | 1 | source |                                     one script that was asked for
/// | NoticeKind u8 | 2 | reactor u8 | number u64 |                    the end of the answer
/// | NoticeKind u8 | 3 |                                              SCRIPT FLUSH
/// | NoticeKind u8 | 4 | SHA-1 [40] |                                 that script is of SCRIPT LOAD
/// ```
final class ScriptDirectory: Feature {
  private enum Form: UInt8 {
    case lookup, source, end, flush, loaded
  }

  private struct Lookup {
    /// The nodes that have not finished their answer.
    var waitingFor: Set<NodeID>
    let done: () -> Void
  }

  private let cluster: ClusterView
  private let siblings: Siblings<ScriptDirectory>?
  private var cache = ScriptCache()
  private var lookups: [UInt64: Lookup] = [:]
  private var lastNumber: UInt64 = 0

  private static let lookupTimeout = Duration.milliseconds(500)
  private static let digestLength = 40
  private static let headerLength = 11

  init(_ cluster: ClusterView, siblings: Siblings<ScriptDirectory>?) {
    self.cluster = cluster
    self.siblings = siblings
  }

  /// The source of a cached script.
  func source(named digest: RawSpan) -> ScriptSource? { cache.source(named: digest) }

  /// Caches a script on all reactors, and returns it with its SHA-1.
  func add(_ text: RawSpan) -> (source: ScriptSource, name: String) {
    let (source, name, isNew) = cache.note(text)
    if isNew { siblings?.tellOthers { [bytes = source.bytes] in $0.addLocally(bytes.rawSpan) } }
    return (source, name)
  }

  private func addLocally(_ source: RawSpan) { _ = cache.note(source) }

  /// SCRIPT LOAD on this reactor; returns the SHA-1.
  func load(_ source: RawSpan) -> String {
    let name = cache.note(source).name
    cache.markLoaded(named: Array(name.utf8).rawSpan)
    return name
  }

  /// Empties the cache of this reactor.
  func flushLocally() { cache = ScriptCache() }

  /// Empties the cache of this reactor and those of the other nodes.
  func flush() {
    flushLocally()
    cluster.host.notify(Self.notice(.flush).bytes.rawSpan)
  }

  /// The digests at `positions` that are not cached.
  func missing(_ arguments: borrowing Arguments, positions: Range<Int>) -> [String] {
    var missing: [String] = []
    for position in positions where arguments[position].byteCount == Self.digestLength {
      if source(named: arguments[position]) == nil { missing.append(arguments.string(position)) }
    }
    return missing
  }

  private var reactorIndex: UInt8 { UInt8(truncatingIfNeeded: cluster.share.index) }

  private static func notice(_ form: Form) -> Reply {
    var notice = Reply()
    notice.append(NoticeKind.scripts.rawValue)
    notice.append(form.rawValue)
    return notice
  }

  /// Calls `done` when all connected nodes have answered, or after a timeout.
  func lookUp(_ digests: [String], _ done: @escaping () -> Void) {
    lastNumber += 1
    let number = lastNumber
    let peers = Set(cluster.host.connectedPeers)
    lookups[number] = Lookup(waitingFor: peers, done: done)
    var notice = Self.notice(.lookup)
    notice.append(reactorIndex)
    notice.append(littleEndian: number)
    for digest in digests { notice.append(contentsOf: digest.utf8) }
    cluster.host.notify(notice.bytes.rawSpan)
    expire(
      number, after: peers.isEmpty ? .zero : Self.lookupTimeout,
      deadline: cluster.reactor.now + cluster.configuration.timeout)
  }

  /// Waits longer for a node that is alive: its answer may be queued behind large log entries.
  private func expire(_ number: UInt64, after delay: Duration, deadline: Instant) {
    cluster.reactor.schedule(after: delay) { [weak self] in
      guard let self, let lookup = lookups[number] else { return }
      if cluster.reactor.now < deadline,
        !lookup.waitingFor.isDisjoint(with: cluster.host.connectedPeers)
      {
        return expire(number, after: Self.lookupTimeout, deadline: deadline)
      }
      lookups.removeValue(forKey: number)?.done()
    }
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.scripts] }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    // The reactors of one node keep their caches equal by direct calls.
    guard peer != cluster.id, notice.byteCount >= 2, let form = Form(rawValue: notice.byte(at: 1))
    else { return }
    switch form {
    case .lookup: answer(notice, of: peer)
    case .source: addLocally(notice.extracting(2..<notice.byteCount))
    case .end: endLookup(notice, at: peer)
    case .flush: flushLocally()
    case .loaded: cache.markLoaded(named: notice.extracting(2..<notice.byteCount))
    }
  }

  /// All reactors receive a lookup and have the same scripts, so the first answers.
  private func answer(_ lookup: RawSpan, of peer: NodeID) {
    guard cluster.share.index == 0, lookup.byteCount >= Self.headerLength else { return }
    for start in stride(from: Self.headerLength, to: lookup.byteCount, by: Self.digestLength) {
      let end = min(start + Self.digestLength, lookup.byteCount)
      guard let source = source(named: lookup.extracting(start..<end)) else { continue }
      var notice = Self.notice(.source)
      notice.append(contentsOf: source.bytes)
      cluster.host.notify(notice.bytes.rawSpan, to: peer)
      guard cache.isLoaded(named: lookup.extracting(start..<end)) else { continue }
      notice = Self.notice(.loaded)
      notice.append(lookup.extracting(start..<end))
      cluster.host.notify(notice.bytes.rawSpan, to: peer)
    }
    var notice = Self.notice(.end)
    notice.append(contentsOf: [UInt8](copying: lookup.extracting(2..<Self.headerLength)))
    cluster.host.notify(notice.bytes.rawSpan, to: peer)
  }

  private func endLookup(_ notice: RawSpan, at peer: NodeID) {
    guard notice.byteCount == Self.headerLength, notice.byte(at: 2) == reactorIndex,
      let number = notice.littleEndianInteger(at: 3, as: UInt64.self),
      lookups[number]?.waitingFor.remove(peer) != nil, lookups[number]?.waitingFor.isEmpty == true
    else { return }
    lookups.removeValue(forKey: number)?.done()
  }
}
