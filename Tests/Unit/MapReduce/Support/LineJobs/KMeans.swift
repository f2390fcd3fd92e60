import CycladesReplication

@testable import CycladesMapReduce

/// Clusters points, given as lines of "x y", by k-means (Lloyd 1982).
///
/// Each round assigns every point to the nearest centre, then moves each centre to the centroid of
/// its points.
struct KMeans: CombiningJob, ParameterizedJob, IterativeJob {
  /// The job's parameters.
  struct Parameters: Codable, Sendable {
    /// The current centres, each an x and a y.
    var centres: [[Double]]

    /// Makes parameters.
    init(centres: [[Double]]) { self.centres = centres }
  }

  /// Adds points up.
  typealias Combine = AddPoints
  /// `kmeans`
  static let name = "kmeans"
  private let centres: [[Double]]

  /// Takes the centres.
  init(_ parameters: Parameters) throws {
    centres = parameters.centres
    guard !centres.isEmpty, centres.allSatisfy({ $0.count == 2 }) else {
      throw MapReduceError(
        .usage, "kmeans: \"centres\" must list at least one centre, each as [x, y]")
    }
  }

  /// Emits the point under the number of its nearest centre.
  func map(_ line: RawSpan, into output: inout Emitter<Int, PointSum>) throws {
    if line.isBlank { return }
    try line.withFields(separatedBy: UInt8(ascii: " ")) { fields in
      guard let x = Double(fields.text(0)), let y = Double(fields.text(1)), x.isFinite, y.isFinite
      else {
        throw MapReduceError(
          .job,
          "expected two numbers separated by a space, got \(fields.excerpt(0)) and "
            + "\(fields.excerpt(1))")
      }
      guard (2..<fields.count).allSatisfy({ fields[$0].isEmpty }) else {
        throw MapReduceError(.job, "a point has more than two numbers")
      }
      let distances = centres.map { ($0[0] - x) * ($0[0] - x) + ($0[1] - y) * ($0[1] - y) }
      let nearest = distances.indices.min { distances[$0] < distances[$1] } ?? 0
      output.emit(nearest, PointSum(x: x, y: y, count: 1))
    }
  }

  /// Returns the new centres. A centre with no points stays where it is.
  static func arguments(
    after arguments: [String], output lines: [String]
  ) throws -> [String] {
    var parameters = try decodeParameters(arguments)
    for line in lines {
      let fields = line.split(separator: "\t")
      guard fields.count == 3, let number = Int(fields[0]), let x = Double(fields[1]),
        let y = Double(fields[2]), parameters.centres.indices.contains(number)
      else {
        throw MapReduceError(
          .job, "kmeans: cannot parse '\(line)' from the previous round as a centre")
      }
      parameters.centres[number] = [x, y]
    }
    return try encode(parameters)
  }
}
