@testable import CycladesMapReduce

extension JobRegistry {
  /// The built-in jobs, and these samples of jobs on bytes.
  static var samples: JobRegistry {
    var jobs = builtin
    jobs.register(TopK.self)
    jobs.register(GroupBy.self)
    jobs.register(KMeans.self)
    jobs.register(PageRank.self)
    return jobs
  }
}

extension Fields {
  /// Throws if the record does not have the field.
  func require(_ index: Int) throws {
    guard index >= count else { return }
    let advice = count == 1 ? "; check \"separator\"" : ""
    throw MapReduceError(
      .job,
      "the line that begins with \(excerpt(0)) has no field \(index): it has \(count), counted "
        + "from 0\(advice)"
    )
  }

  /// The field times 10^`decimals`. Throws unless that is an integer.
  func number(_ index: Int, decimals: Int) throws -> Int {
    if let number = self[index].fixedPoint(decimals: decimals) { return number }
    try require(index)
    throw MapReduceError(.job, "field \(index) has \(excerpt(index)), which is not a number")
  }
}

extension RawSpan {
  var isBlank: Bool { byteOffsets.allSatisfy { byte($0).isBlank } }
}
