import FoundationEssentials

/// The last line of a child's log, for an error message.
func lastLine(ofFile path: String) -> String {
  let log = FileManager.default.contents(atPath: path) ?? Data()
  guard let line = String(decoding: log, as: UTF8.self).split(separator: "\n").last else {
    return "it wrote nothing to \(path)"
  }
  let prefix = "cyclades: "
  return String(line.hasPrefix(prefix) ? line.dropFirst(prefix.count) : line)
}
