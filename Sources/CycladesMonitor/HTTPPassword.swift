import FoundationEssentials

/// The password of the HTTP port of a node that has no users: an app's or a job cluster's.
package struct HTTPPassword: Sendable {
  /// `nil` if the port has none.
  private let bytes: [UInt8]?

  /// Reads the first line of a file, if one is given.
  ///
  /// - Parameter setting: What errors call the setting that has the path.
  package init(file path: String?, setting: String) throws(HTTPServer.Failure) {
    guard let path else {
      bytes = nil
      return
    }
    func failure(_ problem: String) -> HTTPServer.Failure {
      HTTPServer.Failure(description: "\(setting): \(problem)")
    }
    guard let contents = FileManager.default.contents(atPath: path) else {
      throw failure("cannot read the password file \(path). Check its path and permissions")
    }
    guard let text = String(validating: contents, as: UTF8.self), !text.utf8.contains(0) else {
      throw failure("\(path) is not UTF-8 text. Save it as UTF-8")
    }
    let line = text.drop { $0 == "\u{FEFF}" }.prefix { !$0.isNewline }
    guard !line.isEmpty else {
      throw failure("the first line of \(path) is empty. Write the password there")
    }
    bytes = Array(line.utf8)
  }

  /// The sender of a request, who may see everything. Any user name will do.
  package func user(of request: HTTPRequest) throws(HTTPResponse) -> HTTPUser {
    guard let bytes else { return HTTPUser(hasPassword: false) { _ in true } }
    let guess = request.login?.password ?? []
    // The duration depends only on the guess's length.
    let difference = guess.enumerated().reduce(UInt8(0)) {
      $0 | ($1.element ^ bytes[$1.offset % bytes.count])
    }
    guard difference == 0, guess.count == bytes.count else {
      throw HTTPResponse(401, "a password is required")
    }
    return HTTPUser(hasPassword: true) { _ in true }
  }
}
