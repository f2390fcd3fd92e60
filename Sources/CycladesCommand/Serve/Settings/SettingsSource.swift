import CycladesTools
import ArgumentParser
import CycladesServer

/// Merges flags with the file of `--config`, and traces a bad setting back to its line.
struct SettingsSource {
  /// The flags, completed from the file.
  let settings: ServeSettings
  /// Set if the file is empty: a truncated one would otherwise start a sole node unnoticed.
  let warning: String?
  private let path: String?
  /// The lines that no flag overrides.
  private let lines: [ConfigurationFile.Setting]

  init(flags: ServeSettings, config: String?) throws {
    path = config
    let file = try config.map {
      try ConfigurationFile(path: $0, names: ServeSettings.names, usesData: flags.node.data == nil)
    }
    warning = file.flatMap { $0.settings.isEmpty ? "\($0.path) has no settings" : nil }
    var settings = flags
    var lines: [ConfigurationFile.Setting] = []
    for setting in file?.settings ?? [] {
      do {
        if settings.fill(from: try ServeSettings.parse(setting.arguments)) { lines.append(setting) }
      } catch {
        let cause = ServeSettings.message(for: error).prefix { !$0.isNewline }
        throw CommandFailure("\(setting.location): \(cause)")
      }
    }
    try settings.applyStandaloneDefaults()
    (self.settings, self.lines) = (settings, lines)
  }

  /// Adds file and line to an error that a setting of the file caused; returns other errors
  /// unchanged.
  func locating(_ error: any Error) -> any Error {
    guard let path else { return error }
    let message = "\(error)"
    let flag = message.prefix { $0 != " " && $0 != ":" }
    let located: String
    if let line = lines.first(where: { flag == "--\($0.name)" }) {
      located = "\(line.location): \(message.dropFirst(2))"
    } else if let line = line(causing: message) {
      located = "\(line.location): \(message)"
    } else if error is ValidationError || (error as? ServerError)?.code == .badConfiguration {
      located = "with the settings in \(path): \(message)"
    } else {
      return error
    }
    return error is ValidationError ? ValidationError(located) : CommandFailure(located)
  }

  /// The line whose file is named first in the message, or that causes the same message by itself.
  private func line(causing message: String) -> ConfigurationFile.Setting? {
    let named = lines.filter { TLSSettings.names.contains($0.name) }.compactMap { line in
      message.firstRange(of: " \(line.value)").map { (line: line, range: $0) }
    }
    return named.min { $0.range.lowerBound < $1.range.lowerBound }?.line
      ?? lines.first { !$0.isPath && Self.failure(ofOnly: $0) == message }
  }

  /// What is wrong with an otherwise valid configuration that has this setting. Opens no socket.
  private static func failure(ofOnly setting: ConfigurationFile.Setting) -> String? {
    let valid = [
      "--id", "1", "--peers", "1=127.0.0.1:1", "--listen", "127.0.0.1:2", "--plain", "127.0.0.1:3",
      "--data", "data",
    ]
    do {
      try ServeSettings.parse(valid + setting.arguments).serverConfiguration().validate()
      return nil
    } catch {
      return "\(error)"
    }
  }
}
