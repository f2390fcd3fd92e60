/// The members of all files of a split, in order.
final class SplitMembers {
  /// The segment of the last member.
  private(set) var segment = InputSegment(path: "", offset: 0, byteCount: 0, fileByteCount: 0)
  private var segments: ArraySlice<InputSegment>
  private let access: InputAccess
  private let isText: Bool
  private var decoder: InputDecoder?

  init(_ split: InputSplit, _ access: InputAccess, isText: Bool = true) {
    segments = split.segments[...]
    self.access = access
    self.isText = isText
  }

  /// Returns nil after the last member. May throw `InputNotReady`.
  func next() throws -> InputMember? {
    while true {
      if let member = try decoder?.next() { return member }
      decoder = nil
      guard let next = segments.popFirst() else { return nil }
      segment = next
      decoder = try InputDecoder(next, access, isText: isText)
    }
  }
}
