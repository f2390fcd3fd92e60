import ArgumentParser

/// The value of `--shards`.
package enum ShardCount: Equatable, ExpressibleByArgument, CustomStringConvertible {
  case fixed(Int)
  case auto

  init?(argument: String) {
    guard let value = argument.lowercased() == "auto" ? Self.auto : Int(argument).map(Self.fixed)
    else { return nil }
    self = value
  }

  package var description: String {
    if case .fixed(let count) = self { "\(count)" } else { "auto" }
  }
}
