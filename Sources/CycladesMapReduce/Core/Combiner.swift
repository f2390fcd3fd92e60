/// A function that folds the values of a key into one.
///
/// `combine` must be associative. It need not be commutative: values are combined in input order
/// for any number of workers, so even floating-point sums are reproducible.
public protocol Combiner {
  /// The type of both the emitted values and the folded result.
  associatedtype Value: CombinableValue

  /// Converts one emitted value to a partial result. The default returns the value unchanged.
  static func initial(_ value: Value) -> Value

  /// Folds the next value into the running total.
  static func combine(_ total: inout Value, _ next: Value)

  /// Whether the result is bit-identical for any order and grouping of the values.
  ///
  /// This holds for integers but not for floating-point numbers. When it is true, a thread folds
  /// all its splits in one table. The default is false.
  static var ignoresOrder: Bool { get }
}

extension Combiner {
  /// Returns the value unchanged.
  @inlinable public static func initial(_ value: Value) -> Value { value }
  /// False: values are combined in input order.
  @inlinable public static var ignoresOrder: Bool { false }
}

/// Adds values up.
public enum Sum<Value: CombinableValue & AdditiveArithmetic>: Combiner {
  /// Adds two values. Traps on integer overflow.
  @inlinable public static func combine(_ total: inout Value, _ next: Value) { total += next }
  /// True for integers.
  public static var ignoresOrder: Bool { Value.self is any FixedWidthInteger.Type }
}

/// Keeps the least value.
public enum Minimum<Value: CombinableValue & Comparable>: Combiner {
  /// Keeps the lesser of the two.
  @inlinable public static func combine(_ total: inout Value, _ next: Value) {
    if next < total { total = next }
  }
  /// True for integers. For other types, the first of several equal values is kept.
  public static var ignoresOrder: Bool { Value.self is any FixedWidthInteger.Type }
}

/// Keeps the greatest value.
public enum Maximum<Value: CombinableValue & Comparable>: Combiner {
  /// Keeps the greater of the two.
  @inlinable public static func combine(_ total: inout Value, _ next: Value) {
    if total < next { total = next }
  }
  /// True for integers. For other types, the first of several equal values is kept.
  public static var ignoresOrder: Bool { Value.self is any FixedWidthInteger.Type }
}

/// Counts the pairs of a key, whatever their values are.
public enum Count: Combiner {
  /// Returns 1 for any value.
  @inlinable public static func initial(_ value: Int) -> Int { 1 }
  /// Adds two counts.
  @inlinable public static func combine(_ total: inout Int, _ next: Int) { total += next }
  /// True: counts do not depend on order.
  @inlinable public static var ignoresOrder: Bool { true }
}
