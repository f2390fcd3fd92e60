/// Files whose rows another module decodes into a typed job's values. Each is read whole by one task.
package protocol RowFileFormat<Row>: Sendable {
  associatedtype Row

  /// Checks the files of a table on the driver, and returns what the tasks must know of them.
  func plan(_ paths: [String]) throws -> [UInt8]
  func makeReader(plan: [UInt8]) throws -> any RowFileReader<Row>
}

package protocol RowFileReader<Row>: AnyObject {
  associatedtype Row

  /// False if the file has no rows to read.
  func begin(_ path: String) -> Bool

  /// Reads on, and returns false at the end of the file.
  ///
  /// - Parameters:
  ///   - read: Gives the next bytes. If it throws, the step must have changed nothing, and is repeated.
  ///   - emit: Takes each row, and what to call it in an error.
  func step(
    read: (_ count: Int, _ offset: Int) throws -> [UInt8],
    emit: (Row, _ name: () -> String) throws -> Void
  ) throws -> Bool
}

extension JobRegistry {
  /// Has a registered job read its tables in these formats; `nil` keeps the usual ones.
  package mutating func setFormats(_ formats: [(any RowFileFormat)?], of job: String) {
    guard var code = jobs[job] else { return }
    code.rowFiles = formats
    add(code)
  }
}
