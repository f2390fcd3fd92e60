internal import CycladesReplication
internal import CycladesTransport
import Glibc

/// The address of an object or a prefix: `s3://BUCKET/KEY`.
struct S3Path: CustomStringConvertible {
  let bucket: String
  var key: String

  init?(_ text: String) {
    guard let scheme = ["s3://", "s3a://"].first(where: text.hasPrefix) else { return nil }
    let rest = text.utf8.dropFirst(scheme.count)
    bucket = rest.prefix { $0 != UInt8(ascii: "/") }.text
    key = rest.dropFirst(bucket.utf8.count + 1).text
  }

  var description: String { "s3://\(bucket)/\(key)" }

  /// The prefix of the keys in this folder.
  var folder: String { key.isEmpty || key.hasSuffix("/") ? key : key + "/" }

  func with(key: String) -> S3Path {
    var other = self
    other.key = key
    return other
  }

  func appending(_ name: String) -> S3Path { with(key: folder + name) }
}

/// Credentials and endpoint, from the variables and files that the AWS CLI reads.
package struct S3Settings {
  let accessKey: String
  let secretKey: String
  let sessionToken: String?
  var region: String
  let endpoint: S3Endpoint?
  let certificates: String?
  let attempts: Int

  package init() throws {
    let home = environmentVariable("HOME") ?? ""
    let name = environmentVariable("AWS_PROFILE") ?? "default"
    let config = environmentVariable("AWS_CONFIG_FILE") ?? "\(home)/.aws/config"
    let secrets = environmentVariable("AWS_SHARED_CREDENTIALS_FILE") ?? "\(home)/.aws/credentials"
    let profile = try Self.section("profile", name, in: config).merging(
      Self.section("profile", name, in: secrets)
    ) { $1 }
    // With keys in the environment, a mistyped name would send them to Amazon instead of its endpoint.
    guard name == "default" || !profile.isEmpty else {
      throw MapReduceError(
        .input, "AWS_PROFILE names '\(name)', which has no settings in \(config) or \(secrets)")
    }
    // The three parts of a credential come from one source.
    let isInEnvironment = environmentVariable("AWS_ACCESS_KEY_ID") != nil
    func credential(_ name: String) -> String? {
      isInEnvironment ? environmentVariable(name) : profile[name.lowercased()]
    }
    func setting(_ name: String) -> String? {
      environmentVariable("AWS_\(name)") ?? profile[name.lowercased()]
    }
    guard let accessKey = credential("AWS_ACCESS_KEY_ID"),
      let secretKey = credential("AWS_SECRET_ACCESS_KEY")
    else {
      throw MapReduceError(
        .input,
        "no S3 credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, for "
          + "this command and for any workers")
    }
    self.accessKey = accessKey
    self.secretKey = secretKey
    sessionToken = credential("AWS_SESSION_TOKEN")
    region =
      ["AWS_REGION", "AWS_DEFAULT_REGION"].compactMap(environmentVariable).first ?? profile[
        "region"] ?? "us-east-1"
    let services = try profile["services"].map { try Self.section("services", $0, in: config) }
    guard services?.isEmpty != true else {
      throw MapReduceError(.input, "\(config) lacks the services section of the profile '\(name)'")
    }
    let configured =
      services?["s3.endpoint_url"] ?? profile["s3.endpoint_url"] ?? profile["endpoint_url"]
    let address =
      ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"].compactMap(environmentVariable).first
      ?? configured
    endpoint = try address.map(S3Endpoint.init)
    certificates = setting("CA_BUNDLE")
    attempts = max(1, setting("MAX_ATTEMPTS").flatMap { Int($0) } ?? 8)
  }

  /// The environment that gives a process on another machine the same access.
  package var variables: [String: String] {
    var variables = [
      "AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey, "AWS_REGION": region,
    ]
    variables["AWS_SESSION_TOKEN"] = sessionToken
    variables["AWS_ENDPOINT_URL"] = endpoint.map { "\($0.scheme)://\($0.host)\($0.root)" }
    return variables
  }

  /// The domain of the region's partition.
  var domain: String {
    let partitions = [
      "cn-": "amazonaws.com.cn", "eusc-": "amazonaws.eu", "us-iso-": "c2s.ic.gov",
      "us-isob-": "sc2s.sgov.gov", "eu-isoe-": "cloud.adc-e.uk", "us-isof-": "csp.hci.ic.gov",
    ]
    return partitions.first { region.hasPrefix($0.key) }?.value ?? "amazonaws.com"
  }

  /// A key that is indented below `s3 =` is `s3.KEY`.
  private static func section(_ kind: String, _ name: String, in path: String) throws
    -> [String: String]
  {
    var (values, isInside) = ([String: String](), false)
    var parent: (key: String, indent: Int)?
    // A file that cannot be read may name an endpoint, whose requests would go to Amazon instead.
    guard Files.status(path) != nil else { return [:] }
    let text = try Files.contents(path).text.drop { $0 == "\u{FEFF}" }
    for raw in text.split(whereSeparator: \.isNewline) {
      let (line, indent) = (raw.trimmed, raw.prefix(while: \.isWhitespace).count)
      if line.hasPrefix("[") {
        (isInside, parent) = (
          ["[\(name)]", "[\(kind) \(name)]"].contains(where: line.hasPrefix), nil
        )
      }
      let sides = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(
        \.trimmed)
      guard isInside, sides.count == 2, line.first?.isLetter == true else { continue }
      if indent <= parent?.indent ?? 0 { parent = nil }
      let key = (parent.map { $0.key + "." } ?? "") + sides[0].lowercased()
      if sides[1].isEmpty { parent = (key, indent) } else { values[key] = sides[1] }
    }
    return values
  }
}
