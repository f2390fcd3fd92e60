import CycladesPaxos
import CycladesReplication
import CycladesState

/// The releases that have run on a data folder. The file `releases` has a hexadecimal fingerprint in each
/// line, the newest last. A line with ` checked` after it says that the release has read all actors, and one
/// with ` current checked` that none was stored in an earlier form.
struct ReleaseRecord {
  enum Progress: Comparable { case unchecked, readable, current }

  private let directory: String
  private let own: String
  /// `nil` if the folder is new, restored, or of Cyclades 0.4.0 or earlier.
  private let known: [String]?

  private static let countMax = 256

  init(in directory: String, _ types: ActorTypes, _ options: ActorOptions) throws(ReplicationError)
  {
    self.directory = directory
    // One program may have the types of several releases.
    let parts = types.all.map { "\($0.name)=\($0.owner)" }.sorted() + options.retiredTypes.sorted()
    let bytes = Array("\(options.appVersion) \(parts)".utf8)
    own = String(
      WireHeader.checksum(ofBody: bytes.rawSpan, cluster: programIdentity).low, radix: 16)
    known = try Files.ifPresent(Files.contents(of: directory + "/releases")).map {
      String(decoding: $0, as: UTF8.self).split(whereSeparator: \.isNewline).map(String.init)
    }
  }

  /// Whether this release has run here; `nil` if the folder does not tell.
  var hasRun: Bool? { known?.contains(own) }

  /// What this release has found, if no other has run here since.
  var progress: Progress {
    guard known?.last == own + " checked" else { return .unchecked }
    return known?.dropLast().last == own + " current checked" ? .current : .readable
  }

  /// Makes this release the newest.
  func add(_ progress: Progress) throws(ReplicationError) {
    var newest = [own]
    if progress == .current { newest.append(own + " current checked") }
    if progress >= .readable { newest.append(own + " checked") }
    if known?.suffix(newest.count) == newest[...] { return }
    let others = (known ?? []).filter { $0 != own && !$0.hasSuffix(" checked") }
    let lines = Array(others.suffix(Self.countMax - 1)) + newest
    try Files.replace(
      directory + "/releases", in: directory, with: Array(lines.map { $0 + "\n" }.joined().utf8))
  }
}
