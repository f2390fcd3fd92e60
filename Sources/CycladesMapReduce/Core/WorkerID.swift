/// Identifies one run of a worker process. IDs are never reused, so late messages from a dead
/// worker cannot be mistaken for its successor's.
struct WorkerID: Hashable, Comparable, Sendable {
  var rawValue: Int
  static func < (a: WorkerID, b: WorkerID) -> Bool { a.rawValue < b.rawValue }
}
