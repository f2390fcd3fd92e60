import CycladesPaxos
import CycladesReplication
public import CycladesStateMachine
import CycladesTransport

extension ReplicatedConfiguration {
  /// Reads a configuration that is the same for every instance of an app, and that
  /// ``joinsAutomatically``.
  ///
  /// | Variable | Meaning |
  /// |---|---|
  /// | `CYCLADES_CLUSTER` | ``cluster``; required |
  /// | `CYCLADES_PEERS` | ``peers``, as in `1=app-0:7300,2=app-1:7300`; required |
  /// | `CYCLADES_DATA` | ``directory``; required |
  /// | `CYCLADES_NODE` | ``node``. By default the peer whose host is `POD_NAME` or `HOSTNAME`, or else that name's ordinal plus one. |
  /// | `CYCLADES_FOUNDERS` | How many of the peers, from the lowest ID, found the cluster; all by default |
  /// | `CYCLADES_CLUSTER_STATE` | `new`, the default, or `existing`, which turns ``mayFound`` off |
  /// | `CYCLADES_FOUNDING_WAIT` | ``foundingWait``, in seconds |
  /// | `CYCLADES_LISTEN`, `CYCLADES_HTTP` | ``listen``, ``http`` |
  /// | `CYCLADES_HTTP_PASSWORD_FILE`, `CYCLADES_HTTP_HOSTS` | ``httpPasswordFile``, and ``httpHosts`` with commas between them |
  /// | `CYCLADES_ZONE`, `CYCLADES_WEIGHT` | ``zone``, ``weight`` |
  /// | `CYCLADES_SECRET_FILE` | The file of ``secret`` |
  /// | `CYCLADES_INSECURE` | `1` sets ``isInsecure`` |
  /// | `CYCLADES_TLS_CERTIFICATE`, `CYCLADES_TLS_KEY`, `CYCLADES_TLS_ROOTS` | The files of ``tls`` |
  ///
  /// White space and quotes around a value are ignored, and an empty value counts as unset.
  ///
  /// - Parameter environment: Usually `ProcessInfo.processInfo.environment`.
  /// - Throws: `badConfiguration`, naming the variable that is missing or malformed.
  public init(environment: [String: String]) throws(ReplicationError) {
    let variables = Variables(values: environment)
    let cluster = try variables.require("CYCLADES_CLUSTER", "name the cluster").name()
    let peers = try variables.require("CYCLADES_PEERS", Variable.peersAdvice).peers()
    self.init(
      cluster: cluster, node: try variables.node(among: peers), peers: peers,
      directory: try variables.require("CYCLADES_DATA", "name the data folder").value)
    joinsAutomatically = true
    founders = try variables.find("CYCLADES_FOUNDERS")?.founders(among: peers)
    mayFound = try variables.find("CYCLADES_CLUSTER_STATE")?.isNew() ?? mayFound
    foundingWait = try variables.find("CYCLADES_FOUNDING_WAIT")?.seconds() ?? foundingWait
    listen = try variables.find("CYCLADES_LISTEN")?.address()
    http = try variables.find("CYCLADES_HTTP")?.address()
    httpPasswordFile = try variables.find("CYCLADES_HTTP_PASSWORD_FILE")?.value
    let hosts = try variables.find("CYCLADES_HTTP_HOSTS")?.value ?? ""
    httpHosts = hosts.split { $0 == "," || $0.isWhitespace }.map(\.unquoted)
    zone = try variables.find("CYCLADES_ZONE")?.name()
    weight = try variables.find("CYCLADES_WEIGHT")?.weight()
    tls = try variables.tls()
    (secret, isInsecure) = try variables.secret()
    isFromEnvironment = true
  }
}

private struct Variables {
  let values: [String: String]

  func find(_ key: String) throws(ReplicationError) -> Variable? {
    guard let value = values[key]?.unquoted, !value.isEmpty else { return nil }
    let variable = Variable(key: key, value: value)
    // Kubernetes leaves a reference to an undefined variable as it is.
    if zip(value, value.dropFirst()).contains(where: { $0 == "$" && "({".contains($1) }) {
      throw variable.error("a reference was not expanded; define that variable before this one")
    }
    return variable
  }

  func require(_ key: String, _ advice: String) throws(ReplicationError) -> Variable {
    if let variable = try find(key) { return variable }
    throw missing(key, advice)
  }

  private func missing(_ key: String, _ advice: String) -> ReplicationError {
    ReplicationError(
      .badConfiguration,
      "\(key) is \(values[key] == nil ? "not set" : "empty"): \(advice) (not done)")
  }

  func node(among peers: [NodeID: String]) throws(ReplicationError) -> NodeID {
    let advice = "set it to one of the IDs in CYCLADES_PEERS, \(peers.keys.sorted())"
    if let variable = try find("CYCLADES_NODE") {
      let node = UInt32(variable.value).map { NodeID($0) } ?? variable.nodeOfHost(among: peers)
      guard let node, peers[node] != nil else { throw variable.error(advice) }
      return node
    }
    var host = try find("POD_NAME")
    if host == nil { host = try find("HOSTNAME") }
    guard let host, let node = host.nodeOfHost(among: peers) else {
      throw missing("CYCLADES_NODE", advice + ", or HOSTNAME to the name of a StatefulSet's pod")
    }
    guard peers[node] != nil else {
      throw host.error("that is node \(node); add it to CYCLADES_PEERS, or set CYCLADES_NODE")
    }
    return node
  }

  func secret() throws(ReplicationError) -> (Secret?, isInsecure: Bool) {
    var reactor = ReactorConfiguration()
    do {
      try reactor.readSecret { values[$0].map(\.unquoted).flatMap { $0.isEmpty ? nil : $0 } }
    } catch {
      throw ReplicationError(.badConfiguration, "\(error) (not done)")
    }
    return (reactor.secret, reactor.isInsecure)
  }

  func tls() throws(ReplicationError) -> TLS? {
    let keys = ["CYCLADES_TLS_CERTIFICATE", "CYCLADES_TLS_KEY", "CYCLADES_TLS_ROOTS"]
    guard let given = keys.first(where: { values[$0]?.unquoted.isEmpty == false }) else {
      return nil
    }
    let files = try keys.map { key throws(ReplicationError) in
      try require(key, "mutual TLS needs this file as well as \(given)").value
    }
    let problem: String
    do {
      let tls = try TLS(certificate: files[0], key: files[1], roots: files[2])
      guard let refusal = tls.requireMutualAuthentication() else { return tls }
      problem = refusal
    } catch {
      problem = "\(error)"
    }
    throw ReplicationError(
      .badConfiguration, "cannot use \(keys.joined(separator: ", ")): \(problem) (not done)")
  }
}

/// A variable that has a value, and the ways to read it.
private struct Variable {
  let key: String
  let value: String

  static let peersAdvice = "list the nodes as in 1=app-0:7300,2=app-1:7300"
  private static let addressAdvice =
    "write HOST:PORT, with a port from 1 to 65535 and an IPv6 host in brackets"

  func error(_ problem: String) -> ReplicationError {
    let shown = String(value.prefix(300)).debugDescription
    return ReplicationError(.badConfiguration, "\(key) is \(shown): \(problem) (not done)")
  }

  func name() throws(ReplicationError) -> String {
    guard value.utf8.count <= 255, !value.contains(where: \.isNewline) else {
      throw error("use one line of at most 255 bytes")
    }
    return value
  }

  func address() throws(ReplicationError) -> String {
    guard value.isAddress else { throw error(Self.addressAdvice) }
    return value
  }

  func isNew() throws(ReplicationError) -> Bool {
    guard ["new", "existing"].contains(value.lowercased()) else {
      throw error("use new or existing")
    }
    return value.lowercased() == "new"
  }

  func seconds() throws(ReplicationError) -> Duration {
    guard let seconds = Double(value), (0...86_400).contains(seconds) else {
      throw error("use a number of seconds from 0 to 86400")
    }
    return .seconds(seconds)
  }

  func weight() throws(ReplicationError) -> Double {
    guard let weight = Double(value), ReplicatedConfiguration.weights.contains(weight) else {
      throw error("use a number from 0.01 to 100")
    }
    return weight
  }

  func founders(among peers: [NodeID: String]) throws(ReplicationError) -> [NodeID] {
    let most = min(peers.count, Membership.limit)
    guard let count = Int(value), (1...most).contains(count) else {
      throw error("give the number of peers that found the cluster, from 1 to \(most)")
    }
    return Array(peers.keys.sorted().prefix(count))
  }

  func peers() throws(ReplicationError) -> [NodeID: String] {
    // White space separates entries, as in a YAML block, unless it surrounds an equals sign.
    let entries = value.split(separator: "=", omittingEmptySubsequences: false).map(\.trimmed)
      .joined(separator: "=").split { $0 == "," || $0.isWhitespace }.map(\.unquoted)
    var peers: [NodeID: String] = [:]
    for entry in entries {
      let parts = entry.split(separator: "=", maxSplits: 1).map(\.unquoted)
      guard parts.count == 2, let id = UInt32(parts[0]) else {
        throw error("\"\(entry.prefix(300))\" is not ID=HOST:PORT; \(Self.peersAdvice)")
      }
      guard id > 0 else { throw error("IDs begin at 1; a pod's ID is its ordinal plus one") }
      guard parts[1].isAddress else { throw error("for node \(id), \(Self.addressAdvice)") }
      guard peers[NodeID(id)] == nil else { throw error("node \(id) is listed twice") }
      if let other = peers.first(where: { $0.value == parts[1] }) {
        throw error("nodes \(other.key) and \(id) have the same address")
      }
      peers[NodeID(id)] = parts[1]
    }
    if peers.isEmpty { throw error(Self.peersAdvice) }
    return peers
  }

  /// The peer with this host name, or else the node of a StatefulSet's pod with this name.
  func nodeOfHost(among peers: [NodeID: String]) -> NodeID? {
    func label(_ host: String) -> String { host.prefix { $0 != "." && $0 != ":" }.lowercased() }
    let own = label(value)
    guard own.contains(where: \.isLetter) else { return nil }
    let named = peers.filter { label($0.value) == own }
    if named.count == 1 { return named.first?.key }
    guard let dash = own.lastIndex(of: "-"), let ordinal = UInt16(own[dash...].dropFirst()) else {
      return nil
    }
    let node = NodeID(UInt32(ordinal) + 1)
    // After a renumbering, that ID may belong to another pod of the set.
    let listed = peers[node].map(label) ?? own
    return listed != own && listed.hasPrefix(own[...dash]) ? nil : node
  }
}

extension StringProtocol {
  fileprivate var trimmed: String {
    var rest = drop(while: \.isWhitespace)
    while rest.last?.isWhitespace == true { rest = rest.dropLast() }
    return String(rest)
  }

  /// Without the quotes that `docker --env-file` keeps.
  fileprivate var unquoted: String {
    let value = trimmed
    let inner = value.dropFirst().dropLast()
    guard value.count > 1, let quote = value.first, "\"'".contains(quote), value.last == quote,
      !inner.contains(quote)
    else { return value }
    return inner.trimmed
  }
}

extension String {
  /// Checks the form only, because a peer's name may not resolve yet.
  fileprivate var isAddress: Bool {
    guard (try? ReplicationError.check(address: self, field: "")) != nil else { return false }
    if hasPrefix("unix:") { return true }
    guard let colon = lastIndex(of: ":"), UInt16(self[colon...].dropFirst()) != 0 else {
      return false
    }
    let isIPv6 = hasPrefix("[") && self[..<colon].hasSuffix("]")
    let host = isIPv6 ? self[..<colon].dropFirst().dropLast() : self[..<colon]
    return host.contains(":") == isIPv6
      && host.allSatisfy { $0.isLetter || $0.isNumber || ".-_:%".contains($0) }
  }
}
