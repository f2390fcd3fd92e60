import CycladesPlanted
import CycladesStateMachine
internal import CycladesStore
package import CycladesTransport
import DequeModule

/// The client's side of CYCLADES EXPORT: copies every hash slot once, while shards split, merge and
/// move. It is a pure state machine, which backups, jobs and the simulator drive.
///
/// A copy is a snapshot, so only its beginning must agree with the layout of the shards: the request
/// names the slots that the shard must own. If it owns others, the layout is fetched again.
///
/// A consistent export begins all copies at once:
///
/// ```
///   all nodes      HOLD ......................... RELEASE     no client's write begins in between
///   all leaders          EXPORT: a copy is begun              NEXT, NEXT, ... while commands go on
/// ```
///
/// Consider the moment at which the last node starts to hold writes. Every write acknowledged
/// before it is in its shard's copy, because the copy starts later, after a linearizable read.
/// Every write in any copy began before it, because no write begins until all copies have started.
/// So the cut contains a write only if it contains all writes acknowledged before that one began,
/// and is a state that the cluster could have been in. No synchronised clocks are needed: each node
/// reports whether its hold lasted. A hold also keeps transactions across shards whole.
///
/// Shard by shard, it always copies the owner of the first slot that it lacks. Each copy thus makes
/// progress, however the layout has changed since the previous one.
package struct ClusterExport {
  /// What the pending requests ask for.
  private enum Phase {
    case idle, locating, connecting, holding, beginning, reading
    case surveying([Link])
    /// The end of the hold. With a failure, the attempt is only cleaning up.
    case releasing(Interruption?)
    case checkingNodes
  }

  /// Why an attempt has failed.
  private struct Interruption: Error {
    let cause: String
    var isFinal = false
  }

  /// A shard that the current attempt copies.
  private struct Source {
    let id: UInt32
    let slots: Range<Int>
    let link: Link
    var copy: Copy?
    var scanner: CopyScanner?
  }

  private let isConsistent: Bool
  /// The nodes to ask for the layout. They take turns after failures, because any may leave.
  private var entries: [SocketAddress]
  private var phase = Phase.idle
  private var budget: ExportBudget
  private var events: [Event] = []
  /// The merged status of the nodes, and the links of those that gave theirs.
  private var layout: StatusReport?
  private var nodes: [(id: UInt32, link: Link)] = []
  /// The nodes that hold writes in this attempt.
  private var holders: [Link] = []
  private var sources: [Source] = []
  /// The sources that have more parts. They take turns, because a node drops an idle export.
  private var unread: Deque<Int> = []
  private var finished: [Copy] = []
  /// The patterns of `--keep-together` in the copy of slot 0, to which matching keys move.
  private var keptPatterns: [[UInt8]] = []

  /// The reply to the export of a shard that does not own the expected slots.
  package static let layoutChanged = "TRYAGAIN the shard is being split or merged"
  /// Authentication and permission errors, which are not retried.
  private static let finalCodes = ["NOPERM", "NOAUTH", "WRONGPASS"]
  private static let (shortTimeout, longTimeout) = (Duration.seconds(5), Duration.seconds(30))
  private static let status = ["CYCLADES", "STATUS"]

  /// - Parameters:
  ///   - address: Either client port of any node.
  ///   - isConsistent: Whether all shards are copied as of one moment.
  ///   - now: The time by the driver's clock.
  package init(
    through address: SocketAddress, isConsistent: Bool, now: Instant
  ) {
    (entries, budget) = ([address], ExportBudget(now: now))
    self.isConsistent = isConsistent
  }

  /// The number of slots, from the first, whose copies are complete.
  package var copiedSlotCount: Int { finished.last?.slots.upperBound ?? 0 }

  /// Takes the answers to the previous action; none at the start and after a retry's wait.
  package mutating func advance(_ answers: [Answer], now: Instant) -> ([Event], Action) {
    let action: Action
    do {
      action = try next(answers, now)
    } catch {
      action = abandonAttempt(error, now)
    }
    defer { events = [] }
    return (events, action)
  }

  private mutating func next(_ answers: [Answer], _ now: Instant) throws(Interruption) -> Action {
    switch phase {
    case .idle: return ask(Self.status, [Link(address: entries[0])], .locating)
    case .locating: return survey(from: try Self.report(answers[0]))
    case .surveying(let links):
      try takeLayout(from: Array(zip(links, answers)))
      return try chooseSources()
    case .connecting:
      try Self.check(answers)
      return ask(Self.export("HOLD"), holders, .holding)
    case .holding:
      do { try Self.check(answers) } catch {
        // A build before the first release does not know HOLD, so a retry would not help.
        let isFinal = error.isFinal || error.cause.hasPrefix("ERR")
        return release(after: Interruption(cause: error.cause, isFinal: isFinal))
      }
      return beginCopies()
    case .beginning:
      do { try takeKeyCounts(answers) } catch { return release(after: error) }
      return release(after: nil)
    case .releasing(let failure):
      if let failure { throw failure }
      try confirmBeginning(answers)
      return ask(Self.status, holders, .checkingNodes)
    case .checkingNodes:
      try checkNodes(answers.map(Self.report))
      unread = Deque(sources.indices)
      return askForPart()
    case .reading:
      try takePart(answers[0], now)
      return unread.isEmpty ? try finishSources(now) : askForPart()
    }
  }

  private mutating func abandonAttempt(_ failure: Interruption, _ now: Instant) -> Action {
    // An attempt that has paused writes is repeated less often.
    let delay = Duration.milliseconds(holders.isEmpty ? 200 : 700)
    events += sources.filter { $0.scanner != nil }.compactMap(\.copy).map { .discarded($0.number) }
    (phase, sources, holders) = (.idle, [], [])
    entries.append(entries.removeFirst())
    if failure.cause == Self.layoutChanged { Coverage.mark(.backupMetNewLayout) }
    let isPlanted = planted("backupFailsOnNewLayout") && failure.cause == Self.layoutChanged
    guard !failure.isFinal, !isPlanted, budget.allowsRetry(now: now) else {
      return .fail(cause: failure.cause)
    }
    return .retry(after: delay, cause: failure.cause)
  }

  // MARK: - Finding the shards

  /// Asks all nodes for their status, because each knows only the leaders of its own replicas.
  private mutating func survey(from report: StatusReport) -> Action {
    // Clients may write through a node that is cut off from the one that was asked.
    let needsAll = isConsistent && report.shards.count > 1
    let others = report.nodes.filter { $0.id != report.node && ($0.isConnected || needsAll) }
      .compactMap(Self.address)
    entries += others.filter { !entries.contains($0) }
    let links = ([entries[0]] + others.filter { $0 != entries[0] }).map { Link(address: $0) }
    return ask(Self.status, links, .surveying(links))
  }

  private mutating func takeLayout(from answers: [(Link, Answer)]) throws(Interruption) {
    var layout = try Self.report(answers[0].1)
    var reports = [layout]
    nodes = [(layout.node, answers[0].0)]
    for (link, answer) in answers.dropFirst() {
      guard let report = try? Self.report(answer), report.cluster == layout.cluster else {
        continue
      }
      reports.append(report)
      nodes.append((report.node, link))
      if report.epoch ?? 0 > layout.epoch ?? 0 { layout = report }
    }
    layout.correct(by: reports)
    layout.shards.sort { $0.firstSlot < $1.firstSlot }
    guard layout.shards.map(\.firstSlot) + [KeySlot.count] == [0] + layout.shards.map(\.endSlot)
    else { throw Interruption(cause: Self.layoutChanged) }
    self.layout = layout
    guard isConsistent, layout.shards.count > 1 else { return }
    try checkNodes(reports)
    holders = nodes.map(\.link)
  }

  /// Throws if clients could write through a node that is not part of the hold.
  private func checkNodes(_ reports: [StatusReport]) throws(Interruption) {
    let reached = Set(nodes.map(\.id))
    for node in reports.flatMap(\.nodes) where node.isConnected && !reached.contains(node.id) {
      throw Interruption(cause: "TRYAGAIN node \(node.id) is up, but cannot be reached from here")
    }
  }

  private mutating func chooseSources() throws(Interruption) -> Action {
    guard let layout else { preconditionFailure("the survey comes first") }
    let lacking = layout.shards.drop { $0.endSlot <= copiedSlotCount }
    sources = []
    for shard in isConsistent ? lacking : lacking.prefix(1) {
      // A node that is alone may not know its external address.
      guard let leader = layout.nodes.first(where: { $0.id == shard.leader }),
        let address = layout.nodes.count == 1 ? entries[0] : Self.address(of: leader)
      else { throw Interruption(cause: "CLUSTERDOWN shard \(shard.id) has no leader") }
      sources.append(
        Source(
          id: shard.id, slots: shard.firstSlot..<shard.endSlot,
          link: Link(address: address, shard: holders.isEmpty ? nil : shard.id)))
    }
    // Connect first, so that writes do not wait for it.
    return holders.isEmpty ? beginCopies() : ask([], sources.map(\.link), .connecting)
  }

  // MARK: - Beginning the copies

  private mutating func beginCopies() -> Action {
    phase = .beginning
    let requests = sources.map { source in
      let slots = ["\(source.slots.lowerBound)", "\(source.slots.upperBound - 1)"]
      return Request(
        link: source.link, words: Self.export("\(source.id)") + slots)
    }
    return .ask(requests, timeout: holders.isEmpty ? Self.longTimeout : Self.shortTimeout)
  }

  private mutating func takeKeyCounts(_ answers: [Answer]) throws(Interruption) {
    try Self.check(answers)
    for (index, answer) in answers.enumerated() {
      guard case .integer(let count) = answer else { throw Self.unexpected(answer) }
      let owned = sources[index].slots
      // After a merge, the copy supersedes the earlier ones that begin within its slots.
      let kept = finished.last { $0.slots.lowerBound < owned.lowerBound }
      let slots = (kept?.slots.upperBound ?? owned.lowerBound)..<owned.upperBound
      var number = Int(sources[index].id)
      while finished.contains(where: { $0.number == number }) { number += 1 }
      sources[index].copy = Copy(
        number: number, slots: slots, overlaps: slots != owned, storedKeyCount: count,
        keyCount: count)
    }
  }

  private mutating func release(after failure: Interruption?) -> Action {
    phase = .releasing(failure)
    return .ask(
      holders.map { Request(link: $0, words: Self.export("RELEASE")) },
      timeout: Self.shortTimeout)
  }

  private func confirmBeginning(_ answers: [Answer]) throws(Interruption) {
    guard answers.allSatisfy({ $0 == .integer(1) }) else {
      throw Interruption(
        cause: "TRYAGAIN a node resumed writes before all shards had started their copies")
    }
  }

  // MARK: - Reading the copies

  private mutating func askForPart() -> Action {
    phase = .reading
    let request = Request(link: sources[unread[0]].link, words: Self.export("NEXT"))
    return .ask([request], timeout: Self.longTimeout)
  }

  private mutating func takePart(_ answer: Answer, _ now: Instant) throws(Interruption) {
    try Self.check([answer])
    let index = unread.removeFirst()
    guard let copy = sources[index].copy else { preconditionFailure("the copy was begun") }
    if answer == .null, let scanner = sources[index].scanner {
      sources[index].copy?.keyCount -= scanner.foreignKeyCount
      return events.append(.ended(copy.number))
    }
    guard case .bytes(let part) = answer else { throw Self.unexpected(answer) }
    if sources[index].scanner == nil {
      sources[index].scanner = try checkHead(part, of: sources[index], copy)
      events.append(.began(copy.number))
    } else if copy.overlaps || sources[index].scanner?.hasLeftoverKeys == true {
      sources[index].scanner?.take(part)
    }
    events.append(.part(copy.number, part))
    unread.append(index)
    budget.renew(now: now)
  }

  /// Compares the first part of a copy with the layout.
  private mutating func checkHead(
    _ part: [UInt8], of source: Source, _ copy: Copy
  ) throws(Interruption) -> CopyScanner {
    var scanner = CopyScanner(slots: copy.slots)
    scanner.take(part)
    guard scanner.mayOwn(exactly: source.slots) else {
      throw Interruption(cause: Self.layoutChanged)
    }
    if copy.slots.lowerBound == 0 { keptPatterns = scanner.keptPatterns }
    guard scanner.keptPatterns.allSatisfy(keptPatterns.contains) else {
      events += finished.map { .discarded($0.number) }
      finished = []
      throw Interruption(cause: "TRYAGAIN --keep-together has moved keys during the copy")
    }
    return scanner
  }

  private mutating func finishSources(_ now: Instant) throws(Interruption) -> Action {
    for copy in sources.compactMap(\.copy) {
      while let last = finished.last, last.slots.lowerBound >= copy.slots.lowerBound {
        events.append(.discarded(finished.removeLast().number))
      }
      finished.append(copy)
    }
    (sources, budget) = ([], ExportBudget(now: now))
    return copiedSlotCount == KeySlot.count ? .finish(finished) : try chooseSources()
  }

  // MARK: - Requests and answers

  private mutating func ask(_ words: [String], _ links: [Link], _ phase: Phase) -> Action {
    self.phase = phase
    return .ask(links.map { Request(link: $0, words: words) }, timeout: Self.shortTimeout)
  }

  private static func export(_ word: String) -> [String] { ["CYCLADES", "EXPORT", word] }

  private static func address(of node: StatusReport.Node) -> SocketAddress? {
    node.plainAddress.flatMap { try? SocketAddress(parsing: $0) }
  }

  /// Throws the first failure among the answers.
  private static func check(_ answers: [Answer]) throws(Interruption) {
    for answer in answers {
      switch answer {
      case .error(let text):
        throw Interruption(cause: text, isFinal: finalCodes.contains { text.hasPrefix($0) })
      case .lost(let cause): throw Interruption(cause: cause)
      case .integer, .bytes, .null: continue
      }
    }
  }

  private static func report(_ answer: Answer) throws(Interruption) -> StatusReport {
    try check([answer])
    guard case .bytes(let json) = answer, let report = try? StatusReport(json: json) else {
      throw unexpected(answer)
    }
    return report
  }

  private static func unexpected(_ answer: Answer) -> Interruption {
    Interruption(cause: "PROTOCOL unexpected reply during an export: \("\(answer)".prefix(100))")
  }
}

extension StatusReport.Shard {
  fileprivate var endSlot: Int { lastSlot + 1 }
}
