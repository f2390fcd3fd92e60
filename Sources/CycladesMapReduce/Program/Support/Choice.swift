/// Parses the value of an option; the error lists the valid ones.
package func choice<Choice: RawRepresentable<String> & CaseIterable>(
  _ name: String, of option: String
) throws -> Choice {
  guard let choice = Choice(rawValue: name) else {
    let names = Choice.allCases.map(\.rawValue).joined(separator: ", ")
    throw MapReduceError(.usage, "--\(option): unknown value '\(name)'; valid values: \(names)")
  }
  return choice
}
