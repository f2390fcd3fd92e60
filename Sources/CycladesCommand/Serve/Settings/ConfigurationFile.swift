import CycladesTools
import CycladesServer
import CycladesTransport

/// A configuration file: one setting per line, as `name value` or `name = value`, named like the
/// flags of `serve`.
///
/// ```
/// # node 1 of three
/// id          1
/// listen      10.0.0.1:7001
/// peers       1=10.0.0.1:7201,2=10.0.0.2:7201,3=10.0.0.3:7201
/// data        "~/cyclades data"  # the large disk
/// ```
///
/// Names are case-insensitive. `SettingValue` has the syntax of values.
struct ConfigurationFile {
  /// One line of the file.
  struct Setting {
    let name: String
    let value: String
    /// The file and line, for messages.
    let location: String

    /// The same as command line arguments.
    var arguments: [String] {
      if name == "insecure" { return Bool(word: value) == true ? ["--insecure"] : [] }
      return value.hasPrefix("-") ? ["--\(name)=\(value)"] : ["--\(name)", value]
    }

    var isPath: Bool { ConfigurationFile.paths.contains(name) }
  }

  private static let paths = TLSSettings.names.union([
    "data", "secret-file", "password-file", "users-file", "migrate-roots",
  ])

  let path: String
  private(set) var settings: [Setting] = []

  /// The settings as command line arguments.
  var arguments: [String] { settings.flatMap(\.arguments) }

  /// Reads a file.
  ///
  /// - Parameters:
  ///   - names: the known settings.
  ///   - usesData: false if a flag overrides the file's data folder.
  /// - Throws: an error that names the file, the line and the cause.
  init(path: String, names: Set<String>, usesData: Bool = true) throws {
    let text = try TextFile.read(path, kind: "configuration file")
    try self.init(text: text, path: path, names: names, usesData: usesData)
  }

  /// Reads the text of a file; `path` is for messages.
  init(text: String, path: String, names: Set<String>, usesData: Bool = true) throws {
    self.path = path
    for (index, line) in TextFile.lines(of: text).enumerated() {
      let line = line.drop(while: \.isWhitespace)
      guard !line.isEmpty, !line.hasPrefix("#") else { continue }
      let location = "\(path), line \(index + 1)"
      do throws(CommandFailure) {
        let word = line.prefix { !$0.isWhitespace && $0 != "=" }
        let name = word.lowercased()
        let rest = line[word.endIndex...]
        guard names.contains(name) else { throw Self.unknown(word, among: names) }
        guard name == "keep-together" || !settings.contains(where: { $0.name == name }) else {
          throw CommandFailure("'\(name)' is set twice")
        }
        let value =
          if name == "data", usesData {
            try Self.dataFolder(rest)
          } else {
            try SettingValue.parse(rest, name: name, isPath: Self.paths.contains(name))
          }
        guard name != "insecure" || Bool(word: value) != nil else {
          throw CommandFailure("'insecure' must be 'yes' or 'no'")
        }
        settings.append(Setting(name: name, value: value, location: location))
      } catch {
        throw CommandFailure("\(location): \(error)")
      }
    }
  }

  /// Reads the value of `data`, unless that would leave a misnamed folder behind.
  private static func dataFolder(_ text: Substring) throws(CommandFailure) -> String {
    let folder: String
    do {
      folder = try SettingValue.parse(text, name: "data", isPath: true)
    } catch {
      guard let misnamed = try MisnamedFolder(text: text, intended: nil) else { throw error }
      throw CommandFailure("\(error). \(misnamed.advice(intended: nil))")
    }
    guard let misnamed = try MisnamedFolder(text: text, intended: folder) else { return folder }
    throw CommandFailure(misnamed.advice(intended: folder))
  }

  /// Explains why a line's first word is not a setting.
  private static func unknown(_ word: Substring, among names: Set<String>) -> CommandFailure {
    if let problem = TextFile.encodingProblem(in: word) {
      return CommandFailure("the line has \(problem)")
    }
    if let character = TextFile.invisibleCharacter(in: word) {
      return CommandFailure("the name has the invisible character \(character). Remove it")
    }
    if word.hasPrefix(";") || word.hasPrefix("//") {
      return CommandFailure("comments must begin with '#'")
    }
    if word.hasPrefix("[") { return CommandFailure("the file has no sections. Remove '\(word)'") }
    let letters = word.prefix { $0 != ":" }.lowercased().filter(\.isLetter)
    guard let name = names.first(where: { $0.filter(\.isLetter) == letters }) else {
      return CommandFailure(
        word.isEmpty ? "the line has no name before '='" : "unknown setting '\(word)'")
    }
    let cause =
      word.contains(":") ? "':' does not separate name and value" : "unknown setting '\(word)'"
    return CommandFailure("\(cause). Write '\(name) VALUE' or '\(name) = VALUE'")
  }
}
