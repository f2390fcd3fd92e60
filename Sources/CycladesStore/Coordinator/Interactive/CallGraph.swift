internal import CycladesStateMachine

/// The calls that one attempt has tried, with their results.
///
/// Its keys stay locked, so the result of a call depends only on the call and on the transaction's
/// earlier writes to those keys. These are its parents, and a call with the same parents is tried once.
final class CallGraph {
  /// What a call uses.
  struct Access {
    var keys: [[UInt8]] = []
    var isWrite = false
    var isWhole = false
    /// Whether a repetition is another call, as with SRANDMEMBER and PUBLISH.
    var isUnique = false

    fileprivate func add(to footprint: inout Footprint) {
      if isWhole { footprint.addWhole(isWrite: isWrite) }
      for key in keys { footprint.add(Footprint.hash(key.rawSpan), isWrite: isWrite) }
    }
  }

  private struct Identity: Hashable {
    let shard: Int
    let call: Call
    var parents: [Int] = []
    var ordinal = 0
  }

  private struct Node {
    let identity: Identity
    let isWrite: Bool
    var result: CallResult?
    /// The last run that has listed it.
    var run = 0
    /// A loop that repeats a call must not earn more guesses by that.
    var wasHit = false
  }

  /// One shard in the current run.
  private struct History {
    /// The last write to each name, in whichever database.
    var writers: [[UInt8]: Int] = [:]
    var wholeWriter: Int?
    /// The last call on the whole shard, and the writes since.
    var frontier: [Int] = []
    /// The writes and the calls without a result, in their order.
    var listed: [Int] = []
  }

  private let resentBytesMax: Int
  /// The number of the call that was performed last.
  private(set) var lastNumber: UInt32 = 0
  private var nodes: [Node] = []
  private var indices: [Identity: Int] = [:]
  private var histories: [Int: History] = [:]
  /// The number of the current run, from 1.
  private(set) var run = 0
  private var ordinal = 0
  /// The nodes that the last run has added.
  private var recent = 0..<0
  /// By shard, the keys of all calls.
  private var footprints: [Int: Footprint] = [:]
  /// An estimate of its memory.
  private(set) var byteCount = 0
  /// How many calls of this run have had no result, and how many one from the last trials.
  private(set) var (missCount, recentHitCount) = (0, 0)

  /// For each program of this run, by shard, a hash of the keys of its calls without a result.
  private var missedKeys: [[Int: UInt64]] = [[:]]

  var callCount: Int { nodes.count }

  private static let nodeBytes = 512

  /// - Parameter retainsCalls: whether shards keep large writes, so that they are sent once.
  init(retainsCalls: Bool = false) {
    resentBytesMax = retainsCalls ? Knobs.current.inlineValueBytesMax : .max
  }

  /// Begins another run of the program.
  func beginRun() {
    recent = recent.upperBound..<nodes.count
    run += 1
    missedKeys = [[:]]
    (histories, ordinal, missCount, recentHitCount) = ([:], 0, 0, 0)
  }

  func hasCalls(outside shard: Int) -> Bool { footprints.keys.contains { $0 != shard } }

  func endProgram() { missedKeys.append([:]) }

  /// Equal for the programs of this run that have asked some shards for the same keys; 0 if for none.
  func missedKeys(of program: Int, in shards: [Int]) -> UInt64 {
    program < missedKeys.count ? shards.reduce(0) { $0 &+ (missedKeys[program][$1] ?? 0) } : 0
  }

  private func identity(_ call: Call, _ shard: Int, _ access: Access) -> Identity {
    var identity = Identity(shard: shard, call: call)
    if access.isWhole {
      identity.parents = histories[shard]?.frontier ?? []
    } else {
      identity.parents = access.keys.compactMap { histories[shard]?.writers[KeyName.own($0)] }
      if let writer = histories[shard]?.wholeWriter { identity.parents.append(writer) }
    }
    return identity
  }

  /// Whether this run has written a key.
  func hasWritten(_ key: [UInt8], in shard: Int) -> Bool {
    !identity(Call(), shard, Access(keys: [key])).parents.isEmpty
  }

  /// The result that a call would have now, if it is known.
  func peek(_ call: Call, in shard: Int, _ access: Access) -> CallResult? {
    indices[identity(call, shard, access)].flatMap { nodes[$0].result }
  }

  /// Adds a call to this run, and returns its result if it has been tried.
  func perform(_ call: Call, in shard: Int, _ access: Access) -> CallResult? {
    var identity = identity(call, shard, access)
    if access.isUnique {
      ordinal += 1
      identity.ordinal = ordinal
    }
    let index = indices[identity] ?? nodes.count
    if index == nodes.count {
      indices[identity] = index
      access.add(to: &footprints[shard, default: Footprint()])
      // The loan has locked its key, and it cannot fail.
      nodes.append(
        Node(
          identity: identity, isWrite: access.isWrite,
          result: call.kind == .install ? CallResult() : nil))
      byteCount += call.values.reduce(Self.nodeBytes + call.bytes.count) { $0 + $1.records.count }
    }
    lastNumber = UInt32(index + 1)
    let result = nodes[index].result
    if result == nil {
      missCount += 1
      missedKeys[missedKeys.count - 1][shard, default: 0] &+= access.keys.reduce(1) {
        $0 &+ Footprint.hash($1.rawSpan)
      }
    } else if recent.contains(index), !exchange(&nodes[index].wasHit, with: true) {
      recentHitCount += 1
    }
    // A command that fails changes nothing.
    guard result?.isError != true, nodes[index].run != run else { return result }
    nodes[index].run = run
    if access.isWrite || access.isWhole || result == nil {
      note(index, access, in: &histories[shard, default: History()])
    }
    return result
  }

  private func note(_ index: Int, _ access: Access, in history: inout History) {
    history.listed.append(index)
    if access.isWhole {
      history.frontier = [index]
      if access.isWrite { history.wholeWriter = index }
    } else if access.isWrite {
      history.frontier.append(index)
      for key in access.keys { history.writers[KeyName.own(key)] = index }
    }
  }

  private func call(_ index: Int) -> Call {
    var call = nodes[index].identity.call
    (call.number, call.isReplay) = (UInt32(index + 1), nodes[index].result != nil)
    if call.kind == .command, nodes[index].isWrite, call.bytes.count > resentBytesMax {
      call.kind = .retained
      if call.isReplay { call.bytes = [] }
    }
    return call
  }

  /// By shard, the calls of this run that have no result, with the writes that they depend on.
  var trials: [Int: [Call]] {
    histories.compactMapValues { history in
      var (needed, calls) = (Set<Int>(), [Call]())
      for index in history.listed.reversed()
      where nodes[index].result == nil || needed.contains(index) {
        needed.formUnion(nodes[index].identity.parents)
        if nodes[index].result == nil || nodes[index].isWrite { calls.append(call(index)) }
      }
      return calls.isEmpty ? nil : calls.reversed()
    }
  }

  func record(_ results: [CallResult], of calls: [Call]) {
    for (call, result) in zip(calls.filter { !$0.isReplay }, results) {
      nodes[Int(call.number) - 1].result = result
      byteCount += result.items.reduce(result.reply.count + (result.value?.records.count ?? 0)) {
        $0 + $1.count
      }
    }
  }

  /// By shard, the locks that another attempt will probably need.
  var lockNeeds: [Int: LockNeed] {
    footprints.mapValues { LockNeed(footprint: $0.subtracting(Footprint())) }
  }

  /// The writes of this run.
  ///
  /// - Parameter last: calls that follow them in each of their shards.
  func writes(followedBy last: [Call]) -> [WriteBack] {
    histories.sorted { $0.key < $1.key }.compactMap { shard, history in
      let calls = history.listed.filter { nodes[$0].isWrite }.map(call)
      return calls.isEmpty ? nil : WriteBack(shard: UInt32(shard), commands: (calls + last).encoded)
    }
  }
}
