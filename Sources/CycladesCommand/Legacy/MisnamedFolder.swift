import CycladesReplication
import CycladesTools
import FoundationEssentials
import Glibc

/// A data folder that 0.1.0 created by taking `=`, single quotes or `~` as part of its name.
///
/// A node that started beside it would come up empty.
struct MisnamedFolder {
  /// The absolute path.
  let path: String
  private let isIntendedUsed: Bool

  /// Finds the folder that a `data` line used to mean.
  ///
  /// - Parameters:
  ///   - text: the line after the setting's name.
  ///   - intended: what the line means now; `nil` if it is refused.
  init?(text: Substring, intended: String?) throws(CommandFailure) {
    var candidates = [Self.literalValue(of: text)]
    let found: String?
    do {
      let used = try intended.flatMap(Self.identity(ofUsed:))
      isIntendedUsed = used != nil
      // The line may have been corrected without moving the folder.
      if let intended, used == nil { candidates += Self.misspellings(of: intended) }
      found = try candidates.first { try ![nil, used].contains(Self.identity(ofUsed: $0)) }
    } catch {
      throw CommandFailure("\(error)")
    }
    guard let found else { return nil }
    path = Self.absolute(found)
  }

  /// Names the folder and says how to keep its data.
  func advice(intended: String?) -> String {
    let quote = path.contains("\"") || path.contains("$") ? "'" : "\""
    let keep = "keep using it with the line: data \(quote)\(path)\(quote)"
    let found = "An earlier version kept the data in the folder \"\(path)\""
    guard let intended else { return "\(found). Rename it to the path you mean, or \(keep)" }
    let meaning = "'data' means \"\(Self.absolute(intended))\""
    return isIntendedUsed
      ? "\(meaning), which is not empty. \(found). Move that one away if it is obsolete, or \(keep)"
      : "\(meaning), which has no data. \(found). Move it to the new path, or \(keep)"
  }

  /// The value as 0.1.0 read it: only double quotes and comments were removed.
  private static func literalValue(of text: Substring) -> String {
    let value = text.drop(while: \.isWhitespace)
    if value.first == "\"", let end = value.dropFirst().lastIndex(of: "\"") {
      let next = value[end...].dropFirst().first { !$0.isWhitespace }
      if next == nil || next == "#" { return String(value[..<end].dropFirst()) }
    }
    return String(SettingValue.withoutComment(value))
  }

  /// The names that the usual ways to write `path` resulted in.
  private static func misspellings(of path: String) -> [String] {
    var spellings = [path]
    if let home = homeDirectory(of: nil), path.hasPrefix(home + "/") {
      let rest = path.dropFirst(home.count)
      spellings += ["~\(rest)", "$HOME\(rest)", "${HOME}\(rest)"]
    }
    let quotes = [("", ""), ("'", "'"), ("\"", "\""), ("“", "”"), ("‘", "’"), ("", ";")]
    return ["", "= ", "=", ": "].flatMap { separator in
      quotes.flatMap { open, close in spellings.map { "\(separator)\(open)\($0)\(close)" } }
    }
  }

  /// The identity of a folder that has contents, or that this user may not list. No node can have
  /// used a path that is out of the user's reach.
  private static func identity(ofUsed path: String) throws -> [UInt64]? {
    var identity: [UInt64]?
    do {
      identity = try Files.identity(ofFolder: path)
      if identity != nil, try Files.names(in: path).isEmpty { return nil }
    } catch {
      guard Files.isCaused(error, by: EACCES, ENAMETOOLONG, ELOOP) else { throw error }
    }
    return identity
  }

  private static func absolute(_ path: String) -> String {
    let current = FileManager.default.currentDirectoryPath
    return path.hasPrefix("/") ? path : (current == "/" ? "" : current) + "/" + path
  }
}
