import CycladesSupport
import FoundationEssentials

/// A GET or HEAD request.
package struct HTTPRequest {
  let path: String
  let authorization: String
  /// The Host header; empty if there is none.
  let host: String
  let isFromLoopback: Bool
  /// Whether the client has a certificate under the port's roots.
  let hasCertificate: Bool

  /// The credentials of Basic authentication (RFC 7617).
  package var login: (name: String, password: [UInt8])? {
    let words = authorization.split(separator: " ")
    guard words.count == 2, words[0].lowercased() == "basic",
      let bytes = Data(base64Encoded: String(words[1])),
      let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
    else { return nil }
    return (String(decoding: bytes[..<colon], as: UTF8.self), Array(bytes[(colon + 1)...]))
  }
}

/// A response. One that refuses a request is thrown.
package struct HTTPResponse: Error {
  var status = 200
  let type: String
  let body: [UInt8]
}

extension HTTPResponse {
  package init(_ status: Int, _ line: String) {
    self.init(status: status, type: "text/plain", body: Array("\(line)\n".utf8))
  }

  package init(json value: some Encodable) {
    // Encoding strings and finite numbers cannot fail.
    self.init(type: "application/json", body: Array(try! JSON.encode(value).utf8))
  }
}
