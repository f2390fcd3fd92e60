import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport

/// What the runtime knows of a registered type of actor.
struct ActorKind: Sendable {
  let index: Int
  let pipelinesCalls: Bool
  /// See `DurableActor.concurrentMethodsMax`.
  var concurrencyMax: Int?
}

/// An actor in memory at the leader of its shard.
///
/// Unchecked: while it `isRunning`, its second group of properties belongs to `MethodWorkers`.
final class Activation: @unchecked Sendable {
  /// How a worker runs the `job`.
  struct Rules {
    /// A job has either calls or messages.
    var runsCalls = true
    /// Whether the job goes on after a method with changes.
    var runsAhead = false
    var refusals: Refusals?
    /// Whether the log has the indexes of this release, so that commits maintain them.
    var maintainsIndexes = false
    /// Whether actors may still lack entries.
    var isFillingIndexes = false
    /// Whether the closure of an index traps on a stored state, so that it may see only new ones.
    var hasTrappedIndex = false
    /// Of the cluster.
    var appVersion: Int32 = 1
    /// Whether all nodes know cluster version 9.
    var usesLatestFormats = false
    /// For the result, the state and the effects of one method.
    var commitBytesMax = 0
    /// What is left of `storedBytesMax`.
    var room = Int.max
    /// See `ChangeRequest`.
    var mustFreeSpace = false
  }

  enum Permit { case notNeeded, awaited, held }

  /// How far an actor without an instance is with its `storedState`.
  enum Load { case none, reading, done }

  let actor: ActorAddress
  /// The encoding of `actor`.
  let name: SmallBytes
  /// `nil` if this node does not know the type.
  let kind: ActorKind?
  let shard: UInt32
  let epoch: UInt64

  var queue = WorkQueue()
  /// Those in the queue and in the job.
  var callCount = 0
  /// The runs whose changes have not committed yet.
  var uncommittedCount = 0
  /// What its runs have added to the output gate.
  var heldByteCount = 0
  /// Whether its leader is about to look for work, and whether a worker has it.
  var isReady = false
  var isRunning = false
  /// False if the mailbox is known to be empty.
  var mayHaveMessages = false
  /// Calls and messages take turns.
  var prefersMessage = false
  /// Whether its leader watches `retries`.
  var isBackingOff = false
  /// Whether a drain has held its work back.
  var isHeld = false
  /// Its place in the `MethodLimiter`.
  var permit = Permit.notNeeded
  var retries = MessageRetries()
  var load = Load.none
  var footprint = Footprint()
  fileprivate var isRecent = false
  /// An estimate of its memory, and as much of that as counts towards the budget.
  fileprivate var estimate = 0
  fileprivate var byteCount = 0

  var job = WorkQueue()
  var rules = Rules()
  /// The active instance or, without one, the state to activate it with.
  var instance: (any AnyObject & Sendable)?
  var storedState = Result<StoredState?, RunError>.success(nil)
  /// As of the last run that has ended; `nil` until they are loaded.
  var indexEntries: IndexEntries?
  var run: MethodRun?

  /// An actor pauses at this `heldByteCount`, and a job ends when it has produced as much.
  static let heldBytesMax = 1 << 20

  init(name: RawSpan, kinds: [String: ActorKind], shard: UInt32, epoch: UInt64) {
    actor = ActorAddress(name: name)
    kind = kinds[actor.type]
    self.name = SmallBytes(copying: name)
    self.shard = shard
    self.epoch = epoch
  }

  deinit {
    if footprint.state != nil { footprint.retire() }
    queue.removeAll()
    job.removeAll()
  }

  var isIdle: Bool {
    callCount == 0 && uncommittedCount == 0 && !isReady && !isRunning && !mayHaveMessages
      && load != .reading
  }
}

/// The activations of a shard: a hash table with linear probing, which is searched by a record's
/// bytes. It evicts by generations, so that eviction costs a call nothing.
struct Activations {
  private typealias Bucket = (hash: UInt64, activation: Activation?)

  private var buckets = [Bucket](repeating: (0, nil), count: 8)
  private let seed: UInt64
  private(set) var count = 0
  /// How many were used in this generation.
  private var recentCount = 0
  private(set) var estimatedByteCount = 0
  /// What all count towards the budget, and what the recent ones do.
  private(set) var byteCount = 0
  private(set) var recentByteCount = 0
  private var agedAt: Instant

  init(seed: UInt64, at now: Instant) {
    self.seed = seed
    agedAt = now
  }

  /// The bucket of a name, or the free one where it belongs.
  private func find(_ name: RawSpan) -> (index: Int, hash: UInt64) {
    let hash = WireHeader.checksum(ofBody: name, cluster: seed).low | 1 << 63
    var index = Int(truncatingIfNeeded: hash) & (buckets.count - 1)
    while buckets[index].hash != 0 {
      if buckets[index].hash == hash,
        buckets[index].activation!.name.withBytes({ $0.hasSameBytes(as: name) })
      {
        break
      }
      index = (index + 1) & (buckets.count - 1)
    }
    return (index, hash)
  }

  subscript(name: RawSpan) -> Activation? { buckets[find(name).index].activation }

  @inline(__always) mutating func use(_ name: RawSpan, orInsert make: () -> Activation)
    -> Activation
  {
    if 2 * count >= buckets.count { rebuild() }
    let (index, hash) = find(name)
    if buckets[index].hash == 0 {
      buckets[index] = (hash, make())
      count += 1
    }
    let activation = buckets[index].activation!
    if !exchange(&activation.isRecent, with: true) {
      recentCount += 1
      recentByteCount += activation.byteCount
    }
    return activation
  }

  /// Estimates an actor's memory from its stored size.
  mutating func weigh(_ activation: Activation, atMost limit: Int) {
    // A dictionary of short strings takes ten times its encoding, and a long string twice.
    let estimate = 768 + 5 * (activation.footprint.byteCount ?? 0)
    estimatedByteCount += estimate - exchange(&activation.estimate, with: estimate)
    let growth = min(limit, estimate) - exchange(&activation.byteCount, with: min(limit, estimate))
    byteCount += growth
    if activation.isRecent { recentByteCount += growth }
  }

  /// Evicts the idle ones that were not used for a whole generation, and returns their instances.
  mutating func evictIfDue(
    at now: Instant, after timeout: Duration, countMax: Int, isOverBudget: Bool
  )
    -> [any AnyObject & Sendable]
  {
    guard isOverBudget || now - agedAt >= timeout || count > countMax && recentCount > countMax / 2
    else {
      return []
    }
    var evicted: [any AnyObject & Sendable] = []
    for index in buckets.indices {
      guard let activation = buckets[index].activation,
        !exchange(&activation.isRecent, with: false),
        activation.isIdle
      else { continue }
      buckets[index] = (0, nil)
      count -= 1
      byteCount -= activation.byteCount
      estimatedByteCount -= activation.estimate
      if let instance = activation.instance.take() { evicted.append(instance) }
    }
    recentCount = 0
    recentByteCount = 0
    agedAt = now
    rebuild()
    return evicted
  }

  /// No worker may have a job of these actors.
  func takeInstances() -> [any AnyObject & Sendable] {
    buckets.compactMap { $0.activation?.instance.take() }
  }

  private mutating func rebuild() {
    var size = 8
    while size < 3 * count { size *= 2 }
    for bucket in exchange(&buckets, with: .init(repeating: (0, nil), count: size))
    where bucket.hash != 0 {
      var index = Int(truncatingIfNeeded: bucket.hash) & (size - 1)
      while buckets[index].hash != 0 { index = (index + 1) & (size - 1) }
      buckets[index] = bucket
    }
  }
}
