/// One end of a range of scores, members or stream IDs. A number literal is an inclusive score.
public enum StoreBound<Value: StoreArgument>: Sendable {
  /// The range includes this value.
  case inclusive(Value)
  /// The range ends just short of this value.
  case exclusive(Value)
  /// The range has no limit at this end.
  case unbounded

  /// The bound as an argument. Commands differ in how they spell the inclusive and unbounded cases.
  func argument(unbounded: String, inclusivePrefix: String = "") -> [UInt8] {
    switch self {
    case .inclusive(let value): inclusivePrefix.utf8 + value.storedBytes
    case .exclusive(let value): "(".utf8 + value.storedBytes
    case .unbounded: Array(unbounded.utf8)
    }
  }
}

extension StoreBound: ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral where Value == Double {
  /// Makes an inclusive bound.
  public init(integerLiteral score: Int) { self = .inclusive(Double(score)) }

  /// Makes an inclusive bound.
  public init(floatLiteral score: Double) { self = .inclusive(score) }
}
