package import CycladesPaxos
internal import CycladesStateMachine

/// The part of the cluster map that exists once shards have been automatic, from cluster version 5.
package struct ShardLayout: Sendable, Equatable {
  /// Why a shard is split.
  package enum Reason: String, Sendable { case size, load, request }

  /// A shard that takes over the slots of its successor.
  package struct Merge: Sendable, Equatable {
    package let target: Int
    package let source: Int
    package let round: UInt32
  }

  package internal(set) var isAutomatic = true
  /// The group of the cluster map. Those of the first shards are below it, and later ones above.
  let mapGroup: Int
  /// The founding voters of each later group.
  var founders: [[CycladesPaxos.Member]] = []
  var ranges: [SlotTable.OwnedRange]
  package internal(set) var merges: [Merge] = []
  /// By the target of each running split.
  package internal(set) var reasons: [Int: Reason] = [:]

  /// The most groups of a cluster.
  package static let groupsMax = 8192

  /// The number that the next new shard gets.
  package var groupCount: Int { mapGroup + 1 + founders.count }

  /// All shards, including spare ones.
  package var shards: [Int] { (0..<groupCount).filter { $0 != mapGroup } }

  /// The later groups from one on.
  package func groups(from first: Int) -> [(id: UInt32, founders: [CycladesPaxos.Member])] {
    (min(first, groupCount)..<groupCount).map {
      (UInt32($0), founders[$0 - mapGroup - 1])
    }
  }

  /// The running merge in which a shard takes part.
  package func merge(of shard: Int) -> Merge? {
    merges.first { $0.target == shard || $0.source == shard }
  }

  /// The text of founders: `node:incarnation,...`
  package static func text(of founders: [CycladesPaxos.Member]) -> String {
    founders.map { "\($0.id.rawValue):\($0.incarnation)" }.joined(separator: ",")
  }

  static func founders(in text: Substring) -> [CycladesPaxos.Member]? {
    let words = text.split(separator: ",")
    let founders = words.compactMap { word -> CycladesPaxos.Member? in
      let numbers = word.split(separator: ":").compactMap { UInt64($0) }
      guard numbers.count == 2, !numbers.contains(0), let id = UInt32(exactly: numbers[0]) else {
        return nil
      }
      return CycladesPaxos.Member(id: NodeID(id), incarnation: numbers[1])
    }
    return Set(founders.map(\.id)).count == words.count
      && (1...Membership.limit).contains(words.count) ? founders : nil
  }
}

// MARK: - Snapshots

extension ShardLayout {
  static let linePrefix = "layout "

  /// `layout automatic map-group;ranges;merges;plan;reasons;founders`. Items are separated by blanks,
  /// and their fields by commas.
  func line(with plan: ShardMap) -> String {
    let sections = [
      ["\(isAutomatic ? 1 : 0),\(mapGroup)"],
      ranges.map { "\($0.shard),\($0.start),\($0.isCut ? 1 : 0)" },
      merges.map { "\($0.target),\($0.source),\($0.round)" },
      shards.map { plan.members(of: $0).joined(separator: ",") },
      reasons.keys.sorted().map { "\($0),\(reasons[$0]!.rawValue)" },
      founders.map(Self.text),
    ]
    return Self.linePrefix + sections.map { $0.joined(separator: " ") }.joined(separator: ";")
  }

  /// Reads a `line`, and puts its members into `plan`.
  init(line: Substring, plan: inout ShardMap) throws(StoreError) {
    let invalid = StoreError(
      .badPlacement, "the cluster map snapshot has an invalid layout of shards")
    let sections = line.dropFirst(Self.linePrefix.count).split(
      separator: ";", omittingEmptySubsequences: false
    ).map { $0.split(separator: " ") }
    guard sections.count == 6 else { throw invalid }
    let rows = sections[..<5].map {
      $0.map { $0.split(separator: ",").compactMap { UInt32($0).map(Int.init) } }
    }
    guard rows[0].map(\.count) == [2], rows[0][0][1] < Self.groupsMax,
      (rows[1] + rows[2]).allSatisfy({ $0.count == 3 })
    else { throw invalid }
    (isAutomatic, mapGroup) = (rows[0][0][0] == 1, rows[0][0][1])
    ranges = rows[1].map { SlotTable.OwnedRange(shard: $0[0], start: $0[1], isCut: $0[2] == 1) }
    merges = rows[2].map { Merge(target: $0[0], source: $0[1], round: UInt32($0[2])) }
    for (row, item) in zip(rows[4], sections[4]) where row.count == 1 {
      reasons[row[0]] = item.split(separator: ",").last.flatMap { Reason(rawValue: String($0)) }
    }
    founders = sections[5].compactMap(Self.founders)
    let (starts, owners) = (ranges.map(\.start) + [KeySlot.count], Set(ranges.map(\.shard)))
    guard starts[0] == 0, zip(starts, starts.dropFirst()).allSatisfy({ $0 < $1 }),
      owners.count == ranges.count,
      owners.isSubset(of: shards), rows[3].count == shards.count, !rows[3].contains([])
    else { throw invalid }
    for (shard, row) in zip(shards, rows[3]) { plan.members[shard] = row.map(String.init) }
  }
}
