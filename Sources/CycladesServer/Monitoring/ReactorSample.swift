import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// One reactor's part of a ``ClusterOverview``, which nodes send each other.
///
/// ```
/// record: | kind u8 | count u8 | count x u64, little-endian | UTF-8 |
/// ```
///
/// Records of unknown kinds are skipped, so that later releases can add some.
struct ReactorSample: Sendable {
  private enum Kind: UInt8 {
    case figures, latency, replica, slowCommand, clients, lag, relayedPeers
  }

  enum Figure: Int, CaseIterable {
    case uptimeSeconds, clients, commands, usedBytes, logBytes, divergences, certificateExpiry
    /// The limit at which writes are refused; 0 if there is none, or keys are evicted instead.
    case limitBytes
  }

  /// The most slow commands and client names.
  static let rowsMax = 20
  private static let textBytesMax = 200

  private(set) var records: [[UInt8]] = []

  /// `nil` for an answer that is empty or malformed.
  init?(_ records: [[UInt8]]) {
    if records.isEmpty { return nil }
    self.records = records
  }

  init(_ node: StoreNode) {
    let report = ReactorReport(node)
    let commands = report.times.called
    add(
      .figures,
      Figure.allCases.map { figure -> Int in
        switch figure {
        case .uptimeSeconds: node.statistics.startedAt.seconds(until: node.cluster.reactor.now)
        case .clients: report.clientCount
        case .commands: commands.reduce(0) { $0 + Int($1.calls) }
        case .usedBytes: report.usedBytes
        case .logBytes: report.log.byteCount
        case .divergences: Int(report.log.audits.begunAnew + report.log.audits.undecided)
        case .certificateExpiry: node.cluster.configuration.tls?.expiry ?? 0
        case .limitBytes: node.memory.policy.rawValue == "noeviction" ? node.memory.limit ?? 0 : 0
        }
      })
    let latency = commands.reduce(into: DurationHistogram()) { $0.add($1.durations) }
    add(.latency, latency.counts.map { Int($0) })
    for group in report.groups where group.role != nil {
      let members = group.holders
      let head: [Int] = [
        Int(group.id), group.role == .leader ? Int(group.ballot.round) : -1, Int(group.commit),
        Int(group.applied), report.keyCounts[group.id] ?? 0, members.count,
      ]
      add(.replica, head + (members + group.learners).map { Int($0.rawValue) })
    }
    for (node, bytes) in report.lagBytes.sorted(by: { $0.key < $1.key }) {
      add(.lag, [Int(node), bytes])
    }
    if !report.relayedPeers.isEmpty { add(.relayedPeers, report.relayedPeers.map { Int($0) }) }
    for entry in report.slowest.suffix(Self.rowsMax) {
      add(
        .slowCommand, [Int(entry.time), entry.microseconds], entry.words.joined(separator: [0x20]))
    }
    var names: [String: Int] = [:]
    for client in node.clients.all { names[client.session.name, default: 0] += 1 }
    for (name, count) in names.sorted(by: { $0.value > $1.value }).prefix(Self.rowsMax) {
      add(.clients, [count], name.utf8)
    }
  }

  private mutating func add(_ kind: Kind, _ numbers: [Int], _ text: some Sequence<UInt8> = []) {
    var record = Reply()
    record.append(kind.rawValue)
    record.append(UInt8(clamping: numbers.count))
    for number in numbers.prefix(255) {
      record.append(littleEndian: UInt64(truncatingIfNeeded: number))
    }
    records.append(record.bytes + text.prefix(Self.textBytesMax))
  }

  private func rows(_ kind: Kind, least: Int) -> [(numbers: [Int], text: String)] {
    records.compactMap { record in
      guard record.count >= 2, record[0] == kind.rawValue, Int(record[1]) >= least,
        case let end = 2 + 8 * Int(record[1]), end <= record.count
      else { return nil }
      let numbers = stride(from: 2, to: end, by: 8).map { start in
        record[start..<start + 8].reversed().reduce(0) { $0 &<< 8 | Int($1) }
      }
      return (numbers, String(decoding: record[end...], as: UTF8.self))
    }
  }

  subscript(figure: Figure) -> Int {
    rows(.figures, least: figure.rawValue + 1).first?.numbers[figure.rawValue] ?? 0
  }

  var latency: DurationHistogram {
    var histogram = DurationHistogram()
    for row in rows(.latency, least: 0) {
      histogram.counts = row.numbers.map(UInt64.init(clamping:))
    }
    return histogram
  }

  var replicas: [ReplicaSample] {
    rows(.replica, least: 6).map { numbers, _ in
      let (nodes, count) = (numbers[6...].map(UInt32.init(clamping:)), max(0, numbers[5]))
      return ReplicaSample(
        group: UInt32(clamping: numbers[0]), ledRound: numbers[1] < 0 ? nil : numbers[1],
        commit: numbers[2], applied: numbers[3], keys: numbers[4],
        members: Array(nodes.prefix(count)), learners: Array(nodes.dropFirst(count)))
    }
  }

  /// By node; see `ReplicaHost.lagBytes`.
  var lagBytes: [UInt32: Int] {
    rows(.lag, least: 2).reduce(into: [:]) { $0[UInt32(clamping: $1.numbers[0])] = $1.numbers[1] }
  }

  var relayedPeers: [UInt32] {
    rows(.relayedPeers, least: 1).flatMap(\.numbers).map(UInt32.init(clamping:))
  }

  var slowCommands: [(time: Int, microseconds: Int, text: String)] {
    rows(.slowCommand, least: 2).map { ($0.numbers[0], $0.numbers[1], $0.text) }
  }

  var clients: [(name: String, count: Int)] {
    rows(.clients, least: 1).map { ($0.text, $0.numbers[0]) }
  }
}
