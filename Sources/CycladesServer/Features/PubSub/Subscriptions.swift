import CycladesReplication
import CycladesStore
import CycladesTransport

/// The subscriptions of this node's clients, on all its reactors.
///
/// Every node receives every message and delivers it to its own subscribers. `RemoteSubscriptions`
/// counts those of other nodes.
struct Subscriptions {
  /// The kinds of subscription, each with its own namespace.
  enum Kind: UInt8, CaseIterable {
    case channel, pattern, shardChannel
    /// MONITOR, whose only name is the empty one.
    case monitor
  }

  private var byName: [[[UInt8]: Set<ConnectionID>]] = Kind.allCases.map { _ in [:] }
  private var patterns: [[UInt8]: GlobPattern] = [:]

  /// The number of names of a kind that have subscribers.
  func count(_ kind: Kind) -> Int { byName[Int(kind.rawValue)].count }

  /// The number of subscribers of a name.
  func count(_ kind: Kind, _ name: [UInt8]) -> Int { byName[Int(kind.rawValue)][name]?.count ?? 0 }

  /// The names of a kind that have subscribers, unordered.
  func names(_ kind: Kind) -> [[UInt8]] { Array(byName[Int(kind.rawValue)].keys) }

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

  /// Visits the names that this reactor's clients subscribe to, unordered, with their counts.
  func forEachOwn(_ body: (Kind, [UInt8], Int) -> Void) {
    for kind in Kind.allCases where kind != .monitor {
      for (name, clients) in byName[Int(kind.rawValue)] {
        let count = clients.count { $0.reactor == nil }
        if count > 0 { body(kind, name, count) }
      }
    }
  }

  /// Visits the subscribers of a name.
  func forEach(_ kind: Kind, _ name: [UInt8], _ body: (ConnectionID) -> Void) {
    byName[Int(kind.rawValue)][name]?.forEach(body)
  }

  /// Visits each pattern that matches a channel, with its subscribers.
  func forEachMatch(of channel: [UInt8], _ body: ([UInt8], Set<ConnectionID>) -> Void) {
    for (name, pattern) in patterns where pattern.matches(channel) {
      body(name, byName[Int(Kind.pattern.rawValue)][name] ?? [])
    }
  }
}

/// The subscriptions of one connection.
final class ClientSubscriptions {
  private var names: [Set<[UInt8]>] = []
  /// The total length of the names.
  private(set) var byteCount = 0
  /// `byteCount` plus the table overhead of each name.
  var memoryBytes: Int { names.reduce(byteCount) { $0 + $1.count * Self.nameBytes } }

  private static let nameBytes = 128

  var isEmpty: Bool { names.isEmpty || names.allSatisfy(\.isEmpty) }

  var channels: Set<[UInt8]> { self[.channel] }
  var patterns: Set<[UInt8]> { self[.pattern] }
  var shardChannels: Set<[UInt8]> { self[.shardChannel] }

  subscript(_ kind: Subscriptions.Kind) -> Set<[UInt8]> {
    names.isEmpty ? [] : names[Int(kind.rawValue)]
  }

  /// The count in a confirmation of this kind: channels and patterns count together.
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
