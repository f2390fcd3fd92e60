/// A command line, parsed into options and positional arguments.
///
/// Options are written `--name VALUE` or `--name=VALUE`. One with several values takes all
/// arguments up to the next option.
struct CommandArguments {
  /// The number of values that an option takes.
  enum Arity { case flag, one, several }

  /// The positional arguments, in order.
  private(set) var rest: [String] = []
  private var options: [String: [String]] = [:]

  /// Parses arguments. Throws if an option is unknown or lacks its value.
  init(_ arguments: some Sequence<String>, _ known: [String: Arity]) throws {
    var open: (name: String, arity: Arity)?
    for argument in arguments {
      if argument.hasPrefix("--") {
        try CommandArguments.demandValue(open, in: options)
        let name = String(argument.dropFirst(2).prefix { $0 != "=" })
        let value = argument.contains("=") ? [String(argument.dropFirst(name.count + 3))] : []
        guard let arity = known[name], arity != .flag || value.isEmpty else {
          let names = known.keys.sorted().map { "--\($0)" }.joined(separator: ", ")
          throw MapReduceError(.usage, "unknown option '\(argument)'; valid options: \(names)")
        }
        options[name, default: []] += value
        open = arity == .flag || !value.isEmpty ? nil : (name, arity)
      } else if let taking = open {
        options[taking.name, default: []].append(argument)
        if taking.arity == .one { open = nil }
      } else {
        rest.append(argument)
      }
    }
    try CommandArguments.demandValue(open, in: options)
  }

  private static func demandValue(
    _ open: (name: String, arity: Arity)?, in options: [String: [String]]
  ) throws {
    guard let open, options[open.name]?.isEmpty ?? true else { return }
    throw MapReduceError(.usage, "--\(open.name) needs a value")
  }

  /// Whether an option was given.
  func has(_ name: String) -> Bool { options[name] != nil }

  /// All values of an option.
  func all(_ name: String) -> [String] { options[name] ?? [] }

  /// The value of an option that was given; the last one, if it was given twice.
  func value(_ name: String) -> String? { options[name]?.last }

  /// The value of an option that must be given.
  func required(_ name: String) throws -> String {
    guard let value = value(name) else { throw MapReduceError(.usage, "--\(name) is required") }
    return value
  }

  /// The value of an option as a non-negative integer, or `fallback` if it is absent.
  func number(_ name: String, or fallback: Int) throws -> Int { try number(name) ?? fallback }

  func number(_ name: String) throws -> Int? {
    guard let text = value(name) else { return nil }
    guard let number = Int(text), number >= 0 else {
      throw MapReduceError(.usage, "--\(name): '\(text)' is not a non-negative integer")
    }
    return number
  }
}
