import CycladesSupport
import FoundationEssentials

extension StatusReport {
  /// The report as one line of JSON.
  public func json() -> [UInt8] {
    // Encoding strings and integers cannot fail.
    return Array(try! JSON.encode(self).utf8)
  }

  /// Decodes a report from JSON.
  ///
  /// - Throws: `ServerError` with code `badStatus` when the bytes are not a report.
  public init(json: [UInt8]) throws(ServerError) {
    do {
      self = try JSONDecoder().decode(StatusReport.self, from: Data(json))
    } catch {
      throw ServerError(.badStatus, "cannot decode the node's status report", error)
    }
  }
}
