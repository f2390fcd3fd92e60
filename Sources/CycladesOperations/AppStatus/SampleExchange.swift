import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport

/// Asks peers for their samples, and answers them. It uses broadcasts, which need no leader.
final class SampleExchange: Sendable {
  private enum Message: Codable {
    case request(id: UInt64, withActors: Bool)
    case response(id: UInt64, sample: AppSample)
  }

  typealias Source = @Sendable (_ withActors: Bool) async -> AppSample?

  private let surveys = Lock<[UInt64: AsyncStream<(UInt32, AppSample)>.Continuation]>([:])

  /// No other broadcast of an app begins with it, so older releases ignore these.
  private static let marker: UInt8 = 0xFE
  private static let codec = StateCodec<Message>.codable()
  private static let timeout = Duration.seconds(1)

  func listen(on reactor: any MonitoredReactor, _ source: @escaping Source) async {
    await reactor.inspect { [self] host, _ in
      // The reactor owns the host.
      let handle = { [weak reactor] (bytes: [UInt8], peer: NodeID) in
        guard let reactor else { return }
        Task.detached { await self.received(bytes, from: peer, on: reactor, source) }
      }
      host.noticeHandler = (Self.marker, handle)
    }
  }

  /// The samples of the nodes that answer in time.
  func ask(_ nodes: [UInt32], withActors: Bool, on reactor: any MonitoredReactor) async -> [UInt32:
    AppSample]
  {
    if nodes.isEmpty { return [:] }
    // Random, so that a late response to an earlier process matches nothing.
    let id = UInt64.random(in: 0 ... .max)
    let (responses, survey) = AsyncStream<(UInt32, AppSample)>.makeStream()
    surveys.withLock { $0[id] = survey }
    await send(.request(id: id, withActors: withActors), to: nodes, on: reactor)
    let timer = Task {
      try? await Task.sleep(for: Self.timeout)
      survey.finish()
    }
    var samples: [UInt32: AppSample] = [:]
    for await (node, sample) in responses {
      samples[node] = sample
      if samples.count == nodes.count { break }
    }
    timer.cancel()
    surveys.withLock { $0[id] = nil }
    return samples
  }

  private func received(
    _ bytes: [UInt8], from peer: NodeID, on reactor: any MonitoredReactor, _ source: Source
  ) async {
    switch try? Self.codec.decodeKnownFields(Array(bytes.dropFirst())) {
    case .request(let id, let withActors):
      guard var sample = await source(withActors) else { return }
      sample.actors = sample.actors.map(AppStatus.Actors.pruned)
      await send(.response(id: id, sample: sample), to: [peer.rawValue], on: reactor)
    case .response(let id, let sample): surveys.withLock { $0[id] }?.yield((peer.rawValue, sample))
    case nil: break
    }
  }

  private func send(_ message: Message, to nodes: [UInt32], on reactor: any MonitoredReactor) async
  {
    // Numbers and strings always encode.
    let bytes = try! [Self.marker] + Self.codec.encode(message)
    await reactor.inspect { host, _ in
      for node in nodes { host.notify(bytes.rawSpan, to: NodeID(node)) }
    }
  }
}
