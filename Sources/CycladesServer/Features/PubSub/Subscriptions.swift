import CycladesReplication
import CycladesStore
import CycladesTransport

/// Which clients of this node listen to what, those of its other reactors included.
///
/// Every node is told of every message and delivers it to its own clients, so a client may listen through any
/// node. How many listen elsewhere is in ``RemoteSubscriptions``.
struct Subscriptions {
  /// What a client can listen to; each has names of its own.
  enum Kind: UInt8, CaseIterable {
    case channel, pattern, shardChannel
    /// What clients of this node ask for, which MONITOR shows. It has one name, the empty one.
    case monitor
  }

  private var byName: [[[UInt8]: Set<ConnectionID>]] = Kind.allCases.map { _ in [:] }
  private var patterns: [[UInt8]: GlobPattern] = [:]

  /// How many names of a kind have listeners.
  func count(_ kind: Kind) -> Int { byName[Int(kind.rawValue)].count }

  /// How many clients listen to a name.
  func count(_ kind: Kind, _ name: [UInt8]) -> Int { byName[Int(kind.rawValue)][name]?.count ?? 0 }

  /// The names of a kind that have listeners, in order.
  func names(_ kind: Kind) -> [[UInt8]] {
    byName[Int(kind.rawValue)].keys.sorted { $0.lexicographicallyPrecedes($1) }
  }

  mutating func add(_ kind: Kind, _ name: [UInt8], _ client: ConnectionID) {
    byName[Int(kind.rawValue)][name, default: []].insert(client)
    if kind == .pattern, patterns[name] == nil { patterns[name] = GlobPattern(name) }
  }

  mutating func remove(_ kind: Kind, _ name: [UInt8], _ client: ConnectionID) {
    guard var clients = byName[Int(kind.rawValue)].removeValue(forKey: name) else { return }
    clients.remove(client)
    if !clients.isEmpty {
      byName[Int(kind.rawValue)][name] = clients
    } else if kind == .pattern {
      patterns[name] = nil
    }
  }

  /// Visits what clients of this reactor listen to, in no particular order, with how many do.
  func forEachOwn(_ body: (Kind, [UInt8], Int) -> Void) {
    for kind in Kind.allCases where kind != .monitor {
      for (name, clients) in byName[Int(kind.rawValue)] {
        let count = clients.count { $0.reactor == nil }
        if count > 0 { body(kind, name, count) }
      }
    }
  }

  /// Visits who listens to a name.
  func forEach(_ kind: Kind, _ name: [UInt8], _ body: (ConnectionID) -> Void) {
    byName[Int(kind.rawValue)][name]?.forEach(body)
  }

  /// Visits who listens to patterns that match a channel, with the pattern.
  func forEachMatch(of channel: [UInt8], _ body: ([UInt8], Set<ConnectionID>) -> Void) {
    for (name, pattern) in patterns where pattern.matches(channel) {
      body(name, byName[Int(Kind.pattern.rawValue)][name] ?? [])
    }
  }
}

/// What one connection listens to.
final class ClientSubscriptions {
  private var names: [Set<[UInt8]>] = []
  /// Of all names.
  private(set) var byteCount = 0
  /// As above, with what each name takes in tables.
  var memoryBytes: Int { names.reduce(byteCount) { $0 + $1.count * Self.nameBytes } }

  private static let nameBytes = 128

  var isEmpty: Bool { names.isEmpty || names.allSatisfy(\.isEmpty) }

  var channels: Set<[UInt8]> { self[.channel] }
  var patterns: Set<[UInt8]> { self[.pattern] }
  var shardChannels: Set<[UInt8]> { self[.shardChannel] }

  subscript(_ kind: Subscriptions.Kind) -> Set<[UInt8]> {
    names.isEmpty ? [] : names[Int(kind.rawValue)]
  }

  /// The number that confirmations of a kind tell: channels and patterns count together.
  func count(_ kind: Subscriptions.Kind) -> Int {
    kind == .shardChannel ? shardChannels.count : channels.count + patterns.count
  }

  func add(_ kind: Subscriptions.Kind, _ name: [UInt8]) -> Bool {
    if names.isEmpty { names = Subscriptions.Kind.allCases.map { _ in [] } }
    let isNew = names[Int(kind.rawValue)].insert(name).inserted
    if isNew { byteCount += name.count }
    return isNew
  }

  func remove(_ kind: Subscriptions.Kind, _ name: [UInt8]) -> Bool {
    guard !names.isEmpty, names[Int(kind.rawValue)].remove(name) != nil else { return false }
    byteCount -= name.count
    return true
  }
}
