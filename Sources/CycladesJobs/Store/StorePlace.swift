/// A key prefix in a running store: `redis://HOST:PORT[,HOST:PORT…]/PREFIX`.
///
/// As an input, it selects all keys with the prefix. As an output, the prefix is prepended to every
/// key.
public struct StorePlace: Hashable, Sendable, CustomStringConvertible {
  /// The client addresses of some nodes, as `host:port`. One is enough; the rest are discovered.
  public var servers: [String]
  /// The key prefix, which may be empty.
  public var prefix: String

  /// Creates a location from servers and a prefix.
  public init(servers: [String], prefix: String) {
    self.servers = servers
    self.prefix = prefix
  }

  /// Parses a `redis://` URL. Returns nil for any other string.
  public init?(_ text: String) {
    guard text.hasPrefix(StorePlace.scheme) else { return nil }
    let rest = text.dropFirst(StorePlace.scheme.count)
    let servers = rest.prefix { $0 != "/" }
    self.servers = servers.split(separator: ",").map(String.init)
    prefix = String(rest.dropFirst(servers.count + 1))
  }

  private static let scheme = "redis://"

  /// The `redis://` URL.
  public var description: String {
    "\(StorePlace.scheme)\(servers.joined(separator: ","))/\(prefix)"
  }

  /// The success marker, which is set when the output is complete.
  var successKey: [UInt8] { Array((prefix + Self.success).utf8) }
  /// The job marker, which identifies the job that is writing.
  var jobKey: [UInt8] { Array((prefix + Self.job).utf8) }

  private static let success = "_SUCCESS"
  private static let job = "_JOB"
  /// The names of the markers, which no output key may use.
  static let markers = [success, job]
}
