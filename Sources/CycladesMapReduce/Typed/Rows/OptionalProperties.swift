/// Warns of the optional members of nested values that no row of any input has.
final class OptionalProperties {
  private let memory: PairMemory
  private var isFound: [String: Bool] = [:]

  /// A type may take its keys from the data.
  private static let countMax = 256

  init(_ memory: PairMemory) { self.memory = memory }

  func note(_ name: String, isPresent: Bool) {
    let known = isFound[name]
    if known == true || known == isPresent { return }
    guard known != nil || isFound.count < Self.countMax else { return }
    isFound[name] = isPresent
    memory.suspect(
      "no input has a member for the optional property \"\(name)\", so it is always nil",
      isRefuted: isPresent)
  }
}
