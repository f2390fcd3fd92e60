import CycladesPaxos
package import CycladesTransport
package import Logging

extension Founding {
  init(hello: WireHeader) {
    self.init(
      initialState: hello.chain, placement: hello.extra, isEstablished: hello.commit > Origin.none)
  }
}

extension HostConfiguration {
  /// Asks each peer once how its cluster was founded. Returns the answers in the order of the IDs.
  package func foundingsOfPeers(
    reactor: ReactorConfiguration, logger: Logger
  ) async throws -> [Founding] {
    let (results, result) = AsyncStream.makeStream(of: [Founding].self)
    let thread = try ReactorThread.start(name: "probe", configuration: reactor, logger: logger) {
      FoundingProbe(self, reactor: $0) { result.yield($0) }.start()
    }
    let found = await results.first { _ in true } ?? []
    thread.stop()
    await thread.finished()
    return found
  }
}

/// Sends the peers a hello without a folder. Each refuses that, and replies with its own hello.
private final class FoundingProbe: Endpoint {
  private let configuration: HostConfiguration
  private let reactor: Reactor
  private var completion: (([Founding]) -> Void)?
  private var connections: [ConnectionID: NodeID] = [:]
  private var answers: [NodeID: Founding] = [:]

  init(
    _ configuration: HostConfiguration, reactor: Reactor,
    completion: @escaping ([Founding]) -> Void
  ) {
    self.configuration = configuration
    self.reactor = reactor
    self.completion = completion
  }

  func start() {
    for (peer, address) in configuration.peers where peer != configuration.node {
      let connection = reactor.connect(
        to: address, mode: PeerFrames.mode, timeout: PeerFrames.helloTimeout, endpoint: self)
      connections[connection] = peer
    }
    reactor.schedule(after: connections.isEmpty ? .zero : PeerFrames.helloTimeout) { self.finish() }
  }

  func opened(_ connection: ConnectionID) {
    let body = HelloBody.encode(configuration.peerListen, [])
    var header = WireHeader(
      kind: .hello, cluster: configuration.clusterHash, group: 0, sender: configuration.node,
      bodyByteCount: body.count)
    reactor.send(connection, &header, body.rawSpan)
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    if let peer = connections[connection],
      let hello = try? WireHeader(verifying: frame.span, cluster: configuration.clusterHash),
      hello.kind == .hello, hello.sender == peer
    {
      answers[peer] = Founding(hello: hello)
    }
    reactor.close(connection, flush: false)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    connections[connection] = nil
    if connections.isEmpty || answers.values.contains(where: \.isEstablished) { finish() }
  }

  private func finish() { completion.take()?(answers.sorted { $0.key < $1.key }.map(\.value)) }
}
