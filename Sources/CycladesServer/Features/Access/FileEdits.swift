import CycladesReplication
import CycladesSupport
import FoundationEssentials

/// The edits of the users file and the password file that the cluster map may not reflect yet. It
/// decides whether such an edit or an ACL command was the later change of a user.
///
/// An edit is a difference from what this node has read before, so a file that is merely older than
/// those of other nodes undoes no command.
struct FileEdits {
  /// What a node keeps in its data folder, to find the edits that were made while it was down.
  struct Record: Codable, Equatable {
    /// The digest of each user's line before its pending edit, if any.
    fileprivate var lines: [String: String]
    /// The stamp of each override that the node knew before that edit; empty if it has none.
    fileprivate var stamps: [String: String] = [:]

    /// Two copies, so that a lost sector does not stop the node.
    private static let fileNames = ["user-edits", "user-edits-copy"]

    /// `nil` if the folder has none.
    static func read(in folder: String) throws(AccessError) -> Record? {
      var problem: String?
      for path in fileNames.map({ "\(folder)/\($0)" }) {
        do {
          return try JSONDecoder().decode(Self.self, from: Data(contentsOf: URL(filePath: path)))
        } catch let error as CocoaError where error.code == .fileReadNoSuchFile {
          continue
        } catch {
          let cause = error is DecodingError ? "it is damaged" : fileErrorText(error) ?? "\(error)"
          problem = "cannot read \(path): \(cause)"
        }
      }
      guard let problem else { return nil }
      throw AccessError(
        "\(problem). To start without the record, delete \(fileNames.joined(separator: " and ")), "
          + "and then compare ACL LIST with the users file")
    }

    /// Returns why the record cannot be saved, or `nil`.
    func save(in folder: String) -> String? {
      do {
        let bytes = Array(try JSON.encode(self).utf8)
        for name in Self.fileNames {
          try Files.replace("\(folder)/\(name)", in: folder, with: bytes)
        }
        return nil
      } catch {
        return "\(error)"
      }
    }
  }

  private typealias Stamp = UserOverrides.Stamp

  private(set) var record: Record
  /// When each user's line was edited, in milliseconds since 1970.
  private(set) var pending: [String: UInt64] = [:]
  /// The digest of each user's line.
  private var lines: [String: String]

  /// The digest for a user that the files do not have.
  static let noLine = Stamp.digest(of: nil)

  /// - Parameters:
  ///   - record: from before this start.
  ///   - time: when the files were last changed.
  init(_ users: [String: UserRules], since record: Record?, changedAt time: UInt64) {
    lines = users.mapValues(Stamp.digest)
    self.record = record ?? Record(lines: lines)
    for name in Set(lines.keys).union(self.record.lines.keys)
    where lines[name] != self.record.lines[name] {
      pending[name] = time
    }
  }

  func line(of name: String) -> String { lines[name] ?? Self.noLine }

  /// A user's line has changed while the node runs.
  mutating func note(_ rules: UserRules?, of name: String, at time: UInt64) {
    lines[name] = rules.map(Stamp.digest)
    pending[name] = time
  }

  /// These overrides precede every edit that is not pending yet.
  mutating func note(_ overrides: UserOverrides) {
    for name in Set(overrides.names).union(record.stamps.keys) where pending[name] == nil {
      record.stamps[name] = overrides[name].map { $0.stamp?.digits ?? "" }
    }
  }

  /// An edit needs no change of the cluster map, or no further one.
  mutating func settle(_ name: String) {
    pending[name] = nil
    record.lines[name] = lines[name]
  }

  /// Whether a user's line was edited after its override was made.
  func supersedes(_ override: UserOverrides.Override, of name: String) -> Bool {
    // The same edit may have reached the node of the command first.
    guard let time = pending[name], override.stamp?.line != line(of: name) else { return false }
    if record.stamps[name] == override.stamp?.digits ?? "" { return true }
    // This node missed the command. Only clocks can tell the order, and without them a removal wins.
    return override.stamp.map { $0.time <= time } ?? (lines[name] == nil)
  }
}
