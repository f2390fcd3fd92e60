import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import DequeModule
import FoundationEssentials

/// Serves the `ReadRequest`s of a reactor. What it keeps between them expires, so that a slow or abandoned
/// reader pins neither runs nor memory for long.
final class ShardReads {
  typealias Answer = (SmallBytes?) -> Void

  private struct OpenScan {
    let token: UInt64
    let cursor: StateCursor
    /// It does not move with use, because the cursor keeps the runs that merges have replaced.
    let expiresAt: Instant
  }

  /// Oldest first.
  private var scans: [OpenScan] = []
  private var answers: [UInt64: (bytes: [UInt8], expiresAt: Instant)] = [:]
  /// A caller sends a slow request again.
  private var running = Set<CallID>()

  private static let scanLifetime = Duration.seconds(10)
  private static let answerLifetime = Duration.seconds(30)
  /// Each has a copy of one write buffer.
  private static let scansMax = 8

  var isEmpty: Bool { scans.isEmpty && answers.isEmpty }

  func tick(at now: Instant) {
    if isEmpty { return }
    scans.removeAll { $0.expiresAt <= now }
    answers = answers.filter { $0.value.expiresAt > now }
  }

  func serve(
    _ request: ReadRequest, _ id: CallID, in shard: UInt32, _ runtime: ActorRuntime,
    _ reply: @escaping Answer
  ) {
    guard running.insert(id).inserted else { return }
    let answer: Answer = { [self] in
      running.remove(id)
      reply($0)
    }
    switch request {
    case .scan(let scan): serve(scan, in: shard, runtime, answer)
    case .actor(let path): inspect(ActorAddress(path: path), in: shard, runtime, answer)
    case .states(let query, let countMax):
      let lookup = IndexedStateLookup(query, countMax: countMax, runtime)
      lookup.serve(in: shard, failed: answer) { [self] page, states in
        send(page, states, runtime, answer)
      }
    case .count(let query):
      query.serve(in: shard, runtime, failed: answer) { page in
        let counted = IndexRequest.Page(
          rows: [], rest: page.rest, shards: page.shards, count: page.rows.count)
        answer(try? SmallBytes(ReadAnswer.encode(counted)))
      }
    case .probe:
      runtime.confirmRead(of: shard) {
        answer($0 == nil ? nil : try? SmallBytes(ReadAnswer.encode(true)))
      }
    case .recount(let number):
      for node in runtime.access.usesLatestFormats ? runtime.access.reachableNodes : [] {
        runtime.send(.recount(number), about: shard, to: node)
      }
      answer(try? SmallBytes(ReadAnswer.encode(true)))
    case .part(let token, let offset): answer(SmallBytes(part(token, at: offset, runtime)))
    }
  }

  // MARK: Answers

  /// Encodes an answer on another thread.
  private func offload(
    _ runtime: ActorRuntime, _ answer: @escaping Answer,
    _ encode: @escaping @Sendable () throws -> [UInt8]
  ) {
    runtime.reactor.offload("read") {
      Result(catching: encode)
    } done: { [self] in
      send($0, runtime, answer)
    }
  }

  private func send(
    _ page: IndexRequest.Page, _ states: [StoredState], _ runtime: ActorRuntime,
    _ answer: @escaping Answer
  ) {
    @Sendable func encode() throws -> [UInt8] {
      try ReadAnswer.encode(page) { output in
        for state in states { state.withRow { output.append(sized: $0) } }
      }
    }
    guard states.reduce(0, { $0 + $1.byteCount }) > 2 * runtime.options.pageBytes else {
      return send(Result(catching: encode), runtime, answer)
    }
    offload(runtime, answer, encode)
  }

  private func send(_ result: Result<[UInt8], any Error>, _ runtime: ActorRuntime, _ answer: Answer)
  {
    guard runtime.workers != nil else { return }
    switch result {
    case .success(let bytes) where bytes.count <= 2 * runtime.options.pageBytes:
      answer(SmallBytes(bytes))
    case .success(let bytes):
      let token = runtime.reactor.random()
      answers[token] = (bytes, runtime.reactor.now + Self.answerLifetime)
      let notice = Reply.bytes {
        $0.append(ReadRequest.Tag.held.rawValue)
        $0.append(littleEndian: token)
        $0.append(littleEndian: UInt64(bytes.count))
      }
      answer(SmallBytes(notice))
    case .failure(let error as RunError):
      answer(error.isPermanent ? error.result(.notDone).encoded : nil)
    case .failure(let error): answer(CallResult.failure(.coding, "\(error)").encoded)
    }
  }

  private func part(_ token: UInt64, at offset: Int, _ runtime: ActorRuntime) -> [UInt8] {
    guard let bytes = answers[token]?.bytes, bytes.indices.contains(offset) else {
      return [ReadRequest.Tag.gone.rawValue]
    }
    let part = bytes[offset...].prefix(2 * runtime.options.pageBytes)
    answers[token] =
      part.endIndex == bytes.count ? nil : (bytes, runtime.reactor.now + Self.answerLifetime)
    return [ReadRequest.Tag.bytes.rawValue] + part
  }

  // MARK: Scans

  private func serve(
    _ request: ScanRequest, in shard: UInt32, _ runtime: ActorRuntime, _ answer: @escaping Answer
  ) {
    runtime.confirmReads(of: shard, and: request.shards) { [self] replicas in
      if replicas.isEmpty { return answer(nil) }
      let states = replicas.map { (shard: $0.shard, state: $0.machine.state) }
      let resumed = scans.firstIndex { $0.token == request.cursor }.map { scans.remove(at: $0) }
      let (token, bytesTarget) = (runtime.reactor.random(), runtime.options.pageBytes)
      runtime.reactor.offload("scan") { [cursor = resumed?.cursor] in
        Result {
          var found = try request.page(of: states, resuming: cursor, bytesTarget: bytesTarget)
          if found.rest != nil { found.page.cursor = token }
          let bytes = try ReadAnswer.encode(found.page) { $0.append(contentsOf: found.fields) }
          return (bytes: bytes, rest: found.rest, isSameShard: found.page.finished.isEmpty)
        }
      } done: { [self] result in
        if case .success(let found) = result, let cursor = found.rest {
          let end = found.isSameShard ? resumed?.expiresAt : nil
          let scan = OpenScan(
            token: token, cursor: cursor, expiresAt: end ?? runtime.reactor.now + Self.scanLifetime)
          scans = scans.suffix(Self.scansMax - 1) + [scan]
        }
        send(result.map(\.bytes), runtime, answer)
      }
    }
  }

  // MARK: One actor

  private func inspect(
    _ actor: ActorAddress, in shard: UInt32, _ runtime: ActorRuntime, _ answer: @escaping Answer
  ) {
    runtime.confirmRead(of: shard) { [self] machine in
      guard let machine else { return answer(nil) }
      let (state, options, epoch) = (machine.state, runtime.options, runtime.logEpoch)
      let (timers, appVersion) = (state.timers(of: actor, in: machine.effects), machine.appVersion)
      offload(runtime, answer) {
        let details = ActorDetails(
          timers: timers.map {
            ActorTimer($0.name, of: actor, dueAt: epoch + Double($0.deadline) / 1000, $0.call)
          },
          mailbox: (state.mailbox(of: actor)?.all ?? []).map { ActorMessage($0, to: actor) },
          setAside: state.held?.setAside.entries.filter { $0.envelope.actor == actor } ?? [],
          appVersion: appVersion, stateBytesMax: options.stateBytesMax,
          collectionBytesMax: options.collectionBytesMax)
        let name = Reply.bytes(actor.append)
        let stored = try state.locate(name.rawSpan).read()
        return try ReadAnswer.encode(details) { output in
          stored?.withRow { output.append(sized: $0) }
        }
      }
    }
  }
}

extension ActorOptions {
  /// The size at which a page of states ends. Tests with small buffers get small pages.
  var pageBytes: Int { min(256 << 10, max(128, (sealBytes ?? .max) / 4)) }
}
