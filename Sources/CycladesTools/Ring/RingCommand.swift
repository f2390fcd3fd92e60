import ArgumentParser
import CycladesRing

/// `cyclades ring`: where keys go, how evenly, and what a change of members would move.
package struct RingCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "ring",
    abstract: "Inspect a consistent hash ring: key owners, balance, and what a change moves.",
    discussion: """
      Write a node as ID[:WEIGHT][@ZONE[/RACK]], for example a,b:2,c:0.5@eu/r1. The weight \
      follows the last colon, so an ID with a port needs an explicit weight, as in \
      10.0.0.1:7000:1.

      Without --key and --diff, or with --stats, the ring is drawn with its statistics.
      """)

  @Option(help: "The nodes of the ring: ID[:WEIGHT][@ZONE[/RACK]],...")
  var nodes: String

  @Option(help: "A key to look up. Can be repeated.")
  var key: [String] = []

  @Option(
    help: ArgumentHelp(
      "With --key, the number of distinct nodes to list, spread over zones and racks.",
      valueName: "count"))
  var preference = 1

  @Flag(help: "Draw the ring and print each node's share.")
  var stats = false

  @Option(
    help: ArgumentHelp(
      "Show what would move if the ring had these nodes instead.", valueName: "nodes"))
  var diff: String?

  @Option(
    name: .customLong("points"),
    help: ArgumentHelp("Virtual nodes per unit of weight.", valueName: "count"))
  var pointsPerUnit = 256

  @Flag(help: "Print JSON instead of tables.")
  var json = false

  func validate() throws {
    guard preference >= 1 else {
      throw ValidationError("--preference must be at least 1, not \(preference)")
    }
  }

  func run() throws { print(try output(in: Terminal())) }

  /// What the command prints.
  func output(in terminal: Terminal) throws -> String {
    do {
      let ring = try Self.ring(nodes, pointsPerUnit: pointsPerUnit)
      let other = try diff.map { try Self.ring($0, pointsPerUnit: pointsPerUnit) }
      let report = RingReport(
        ring: ring, keys: key, preference: preference, other: other,
        showsStatistics: stats || (key.isEmpty && diff == nil))
      return json ? try report.json : report.text(in: terminal)
    } catch let error as RingError {
      throw ValidationError(error.message)
    }
  }

  /// Builds the ring that a list of nodes describes.
  private static func ring(_ nodes: String, pointsPerUnit: Int) throws -> Ring {
    var builder = try RingBuilder(pointsPerUnit: pointsPerUnit)
    for node in nodes.split(separator: ",", omittingEmptySubsequences: false) {
      try builder.add(member(node))
    }
    return try builder.build()
  }

  /// Reads `ID[:WEIGHT][@ZONE[/RACK]]`.
  private static func member(_ text: Substring) throws -> Member {
    let (name, place) = text.divided(at: "@")
    let (zone, rack) = place.divided(at: "/")
    guard let colon = name.lastIndex(of: ":") else {
      return Member(id: String(name), zone: String(zone), rack: String(rack))
    }
    let (id, weightText) = (name[..<colon], name[name.index(after: colon)...])
    guard let weight = Double(weightText) else {
      throw ValidationError("weight '\(weightText)' of node '\(id)' is not a number")
    }
    if weight > 100, UInt16(weightText) != nil {
      throw ValidationError(
        "weight \(weightText) of node '\(id)' is above 100. If it is a port, add a weight "
          + "after it, as in \(name):1")
    }
    return Member(id: String(id), weight: weight, zone: String(zone), rack: String(rack))
  }
}

extension Substring {
  /// The parts before and after the first `separator`; the whole string and "" if there is none.
  fileprivate func divided(at separator: Character) -> (Substring, Substring) {
    guard let index = firstIndex(of: separator) else { return (self, "") }
    return (self[..<index], self[self.index(after: index)...])
  }
}
