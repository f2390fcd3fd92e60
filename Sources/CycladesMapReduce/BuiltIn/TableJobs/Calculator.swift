/// Computes a `Formula` for a batch, exactly.
struct Calculator {
  private enum Step {
    case column(String)
    case constant(Constant, scale: Int)
    /// With the text of the part that it completes.
    case operation(Unicode.Scalar, part: String)
  }

  private let steps: [Step]

  init(_ formula: [Formula.Step], names: [String]) {
    var parts: [String] = []
    func operation(_ symbol: Unicode.Scalar) -> Step {
      let right = parts.removeLast()
      let part = "(\(parts.removeLast())\(symbol)\(right))"
      parts.append(part)
      return .operation(symbol, part: part)
    }
    steps = formula.map {
      switch $0 {
      case .column(let index):
        parts.append(names[index].debugDescription)
        return .column(names[index])
      case .constant(let text):
        parts.append(text)
        let number = BigDecimal(Array(text.utf8)) ?? BigDecimal(special: .nan)
        return .constant(Constant(number), scale: number.scale)
      case .add: return operation("+")
      case .subtract: return operation("-")
      case .multiply: return operation("*")
      }
    }
  }

  /// A row is null if a cell is missing, or the result is not a number.
  func run(_ batch: TableBatch) -> Column {
    var stack: [Column] = []
    for step in steps {
      switch step {
      case .column(let name): stack.append(batch.values(name, as: .number))
      case .constant(let constant, _): stack.append(constant.column)
      case .operation(let operation, let part):
        let right = stack.removeLast()
        let left = stack.removeLast()
        stack.append(batch.knownFormulas[part] ?? batch.rows.calculate(operation, left, right))
        batch.knownFormulas[part] = stack.last
        batch.visit(batch.rows.takeIrregular()) { _ in
          throw MapReduceError(.job, "a formula's result has more than \(TableLimit.digits) digits")
        }
      }
    }
    return stack[0]
  }

  /// The decimal places of the result, given those of the columns.
  func scale(_ scaleOf: (String) throws -> Int) rethrows -> Int {
    var stack: [Int] = []
    for step in steps {
      switch step {
      case .column(let name): stack.append(try scaleOf(name))
      case .constant(_, let scale): stack.append(scale)
      case .operation("*", _): stack.append(stack.removeLast() + stack.removeLast())
      case .operation: stack.append(max(stack.removeLast(), stack.removeLast()))
      }
    }
    return stack[0]
  }
}
