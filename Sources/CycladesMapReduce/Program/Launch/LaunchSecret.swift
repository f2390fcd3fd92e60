internal import CycladesTransport
internal import FoundationEssentials

/// The secret of a launched cluster: the user's, or else a new one. Tasks get it through a pipe or
/// a Kubernetes Secret, and their children through a file.
struct LaunchSecret {
  /// The content of its file.
  let text: String
  /// Whether it is the user's, which stores are shown too.
  private let isGiven: Bool

  init() throws {
    guard let file = environmentVariable("CYCLADES_SECRET_FILE") else {
      text = Secret.makeText()
      isGiven = false
      return
    }
    _ = try Secret(file: file)
    text = String(decoding: try Data(contentsOf: URL(filePath: file)), as: UTF8.self)
    isGiven = true
  }

  /// The form for a task's standard input.
  var line: String { "\(isGiven) \(Data(text.utf8).base64EncodedString())" }

  init?(line: String) {
    let words = line.split(separator: " ").map(String.init)
    guard words.count == 2, let isGiven = Bool(words[0]), let data = Data(base64Encoded: words[1])
    else { return nil }
    text = String(decoding: data, as: UTF8.self)
    self.isGiven = isGiven
  }

  /// The environment of the processes that find it in this file.
  func variables(file: String) -> [String: String] {
    [ReactorConfiguration.launchSecretVariable: file, "CYCLADES_SECRET_FILE": isGiven ? file : ""]
  }
}
