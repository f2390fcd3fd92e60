/// Which requests without a password or a client certificate the HTTP port serves.
///
/// They must come from loopback, unless the node is insecure. And their Host must be the node's,
/// because any web page can make its own name resolve to the node (DNS rebinding), and then read it
/// through a browser.
package struct HTTPPolicy: Sendable {
  /// What errors call the ways to change the policy.
  package struct Settings: Sendable {
    let password: String
    let hosts: String
    let insecure: String

    package init(password: String, hosts: String, insecure: String) {
      self.password = password
      self.hosts = hosts
      self.insecure = insecure
    }
  }

  /// Whether all requests but the probes need a client certificate.
  var requiresCertificate = false
  private var names: Set<String> = ["localhost"]
  private let isInsecure: Bool
  private let settings: Settings

  /// - Parameter hosts: further names that the operator allows.
  package init(hosts: [String], isInsecure: Bool, settings: Settings) throws(HTTPServer.Failure) {
    self.isInsecure = isInsecure
    self.settings = settings
    for host in hosts {
      let name = Self.name(in: host)
      guard Self.isAddress(name) || Self.isName(name) else {
        throw HTTPServer.Failure(
          description: "\(settings.hosts): '\(host)' is not a host name. List whole names, such as "
            + "db.example.com, without a scheme or a wildcard")
      }
      names.insert(name)
    }
  }

  /// Allows the names by which the node is configured, each with or without a port.
  package mutating func addOwnNames(_ hosts: [String]) { names.formUnion(hosts.map(Self.name)) }

  func admit(anonymous request: HTTPRequest) throws(HTTPResponse) {
    guard request.isFromLoopback || isInsecure else {
      throw HTTPResponse(
        403,
        "without a password, only clients on loopback are served. Set \(settings.password), and "
          + "log in. To serve other machines without a password, set \(settings.insecure)")
    }
    // A browser always sends the header.
    let name = Self.name(in: request.host)
    guard request.host.isEmpty || names.contains(name) || Self.isAddress(name) else {
      throw HTTPResponse(
        403,
        "without a password, the Host must be an address, localhost or a name of this node. Add "
          + "the name to \(settings.hosts), or set \(settings.password)")
    }
  }

  /// The host of `HOST` or `HOST:PORT`, in lower case and without a final dot.
  private static func name(in text: String) -> String {
    var host = text[...]
    if let colon = host.lastIndex(of: ":"), host[colon...].dropFirst().allSatisfy(isDigit) {
      host = host[..<colon]
    }
    return (host.hasSuffix(".") ? host.dropLast() : host).lowercased()
  }

  private static func isDigit(_ character: Character) -> Bool { ("0"..."9").contains(character) }

  private static func isName(_ host: String) -> Bool {
    !host.isEmpty
      && host.allSatisfy { $0.isASCII && ($0.isLetter || isDigit($0) || "-._".contains($0)) }
  }

  /// Whether a browser takes a host for an address, which it never looks up.
  private static func isAddress(_ host: String) -> Bool {
    if host.hasPrefix("[") { return host.hasSuffix("]") && host.contains(":") }
    let parts = host.split(separator: ".", omittingEmptySubsequences: false)
    return parts.count == 4 && parts.allSatisfy { UInt8($0) != nil && $0.allSatisfy(isDigit) }
  }
}
