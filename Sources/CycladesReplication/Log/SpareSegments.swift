/// Obsolete segment files, kept for reuse.
///
/// A new file is written twice, first with zeros, and deleting an old one costs file system and
/// disk time. With spares, three nodes on one disk ran a sixth more pipelined commands, and the
/// slowest of these took half the time.
///
/// A spare is named after the segment it was, and is reused only under a higher number. Each record
/// is bound to its segment's number, so an old record cannot pass for a new one.
struct SpareSegments {
  private let folder: String
  private let fileBytesMax: Int
  private var numbers: [UInt64]

  /// As many as become obsolete at a time when the log has its target size.
  private static let countMax = 4

  /// Finds the spares of a log whose oldest segment is `oldest`. Files above `fileBytesMax` will
  /// not be kept.
  ///
  /// The log drops its oldest segment first. So a spare that is not older belongs to an earlier log
  /// in this folder, or a crash left one file with both names. Such spares are removed.
  init(in folder: String, oldest: UInt64, fileBytesMax: Int) throws(ReplicationError) {
    self.folder = folder
    self.fileBytesMax = fileBytesMax
    numbers = try Files.names(in: folder).compactMap(LogSegment.spareNumber)
    for number in numbers where number >= oldest { try Files.remove(path(number)) }
    numbers.removeAll { $0 >= oldest }
  }

  /// Turns a segment's file into a spare, or deletes it if there are enough.
  mutating func keep(_ segment: LogSegment) throws(ReplicationError) {
    if numbers.count < Self.countMax,
      try Files.size(segment.descriptor, segment.path) <= fileBytesMax,
      // On a full disk, there may be no room for the new name.
      (try? Files.rename(segment.path, to: path(segment.number))) != nil
    {
      numbers.append(segment.number)
    } else {
      try Files.remove(segment.path)
    }
  }

  /// Renames a spare to `path`, for the next segment; false if there is none.
  mutating func become(_ path: String) throws(ReplicationError) -> Bool {
    guard let number = numbers.last else { return false }
    try Files.rename(self.path(number), to: path)
    numbers.removeLast()
    return true
  }

  /// Removes them all.
  mutating func removeAll() throws(ReplicationError) {
    while let number = numbers.popLast() { try Files.remove(path(number)) }
  }

  private func path(_ number: UInt64) -> String { folder + "/" + LogSegment.spareName(number) }
}
