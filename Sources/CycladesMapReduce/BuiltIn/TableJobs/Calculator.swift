/// Computes a `Formula` for each row, exactly.
final class Calculator {
  private enum Step {
    case cell(Int)
    case constant(Int, FixedDecimal?)
    case add, subtract, multiply
  }

  private let steps: [Step]
  private let constants: [BigDecimal]
  private var stack: [FixedDecimal]

  init(_ formula: [Formula.Step], firstCell: Int) {
    var constants: [BigDecimal] = []
    steps = formula.map {
      switch $0 {
      case .column(let index): return .cell(firstCell + index)
      case .constant(let text):
        constants.append(BigDecimal(Array(text.utf8)) ?? BigDecimal(special: .nan))
        return .constant(constants.count - 1, constants.last?.fixed)
      case .add: return .add
      case .subtract: return .subtract
      case .multiply: return .multiply
      }
    }
    self.constants = constants
    stack = formula.map { _ in FixedDecimal(mantissa: 0, scale: 0) }
  }

  /// Nil unless all cells have the common form and nothing overflows. Then ask `number`.
  func plainNumber(_ row: TableRow) -> FixedDecimal? { Self.run(steps, row, &stack) }

  private static func run(_ steps: [Step], _ row: TableRow, _ stack: inout [FixedDecimal])
    -> FixedDecimal?
  {
    var count = 0
    for step in steps {
      let next: FixedDecimal?
      switch step {
      case .cell(let cell): next = row.plainNumber(cell)
      case .constant(_, let value): next = value
      default:
        count -= 2
        next = apply(step, stack[count], stack[count + 1])
      }
      guard let next else { return nil }
      stack[count] = next
      count += 1
    }
    return stack[0]
  }

  private static func apply(_ step: Step, _ a: FixedDecimal, _ b: FixedDecimal) -> FixedDecimal? {
    if case .multiply = step {
      let (product, overflow) = a.mantissa.multipliedReportingOverflow(by: b.mantissa)
      return overflow ? nil : FixedDecimal(mantissa: product, scale: a.scale + b.scale)
    }
    let scale = max(a.scale, b.scale)
    guard let x = a.mantissa(at: scale), let y = b.mantissa(at: scale) else { return nil }
    let (result, overflow) =
      if case .add = step { x.addingReportingOverflow(y) } else {
        x.subtractingReportingOverflow(y)
      }
    return overflow ? nil : FixedDecimal(mantissa: result, scale: scale)
  }

  /// Nil if a cell is missing, or the result is not a number.
  func number(_ read: (_ cell: Int) throws -> BigDecimal?) throws -> BigDecimal? {
    var stack: [BigDecimal] = []
    for step in steps {
      switch step {
      case .cell(let cell): stack.append(try read(cell) ?? BigDecimal(special: .nan))
      case .constant(let index, _): stack.append(constants[index])
      case .add: stack.append(stack.removeLast() + stack.removeLast())
      case .subtract: stack.append(stack.remove(at: stack.count - 2) - stack.removeLast())
      case .multiply: stack.append(stack.removeLast() * stack.removeLast())
      }
      guard stack.allSatisfy({ max($0.digits.count, $0.scale) <= TableLimit.digits }) else {
        throw MapReduceError(.job, "a formula's result has more than \(TableLimit.digits) digits")
      }
    }
    return stack[0].sign.isNaN ? nil : stack[0]
  }
}
