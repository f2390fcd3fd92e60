package import CycladesPaxos
package import CycladesTransport

// Messages between the hosts of one node; see `HostShare`.

/// Carries frames from one host of a node to another, in the order of the calls.
package protocol SiblingHosts: AnyObject {
  /// Delivers a peer's frame to another host's `ReplicaHost.received(_:passedOnFrom:incarnation:)`.
  func pass(_ frame: Bytes, from peer: NodeID, incarnation: UInt64, to host: Int)
  /// Delivers a peer's hello to `ReplicaHost.introduced(by:)` of all other hosts.
  func introduce(_ hello: PeerHello)
  /// Takes this host's log size and the space its next snapshot needs; returns the node's totals.
  func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int)
  /// The same for `RunUsage.reclaimableBytes`.
  func total(reclaimableBytes: Int) -> Int
  /// Calls `scrubRuns` on the others.
  func scrubRuns()
  /// Delivers the seed of a fork to another host's `ReplicaHost.received(_:)`.
  func pass(_ seed: ForkSeed, to host: Int)
}

extension SiblingHosts {
  /// For hosts without runs.
  package func total(reclaimableBytes: Int) -> Int { reclaimableBytes }
  package func scrubRuns() {}
  package func pass(_ seed: ForkSeed, to host: Int) {}
}

extension ReplicaHost {
  /// Verifies all runs soon.
  package func scrubRuns() { runs?.scrubber.hurry() }

  func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int) {
    siblings?.totals(snapshotBytes: snapshotBytes, logBytes: logBytes) ?? (snapshotBytes, logBytes)
  }

  /// Passes on a frame for a group of another host; false if this host must handle it too.
  ///
  /// Only the header is verified here. The host that owns the group verifies the body.
  func passOn(_ frame: RawSpan, from peer: NodeID, _ retained: () -> Bytes) -> Bool {
    guard let siblings,
      let header = try? WireHeader(verifyingHeaderOf: frame, cluster: cluster),
      header.kind != .notice, header.kind != .bundle, header.kind != .hello
    else { return false }
    // Every host needs heartbeats: a leader that sees no live peer lets its group go quiet.
    if header.kind == .pulse || isOfRunOfAnyHost(header) {
      for host in 0..<configuration.share.count where host != configuration.share.index {
        siblings.pass(
          retained(), from: peer, incarnation: peerDirectory.incarnation(of: peer), to: host)
      }
      return false
    }
    guard !configuration.share.has(header.group) else { return false }
    siblings.pass(
      retained(), from: peer, incarnation: peerDirectory.incarnation(of: peer),
      to: configuration.share.owner(of: header.group))
    return true
  }

  /// The frames of a run name its shard. Where groups fork, any host may have that, and two during a fork.
  private func isOfRunOfAnyHost(_ header: WireHeader) -> Bool {
    switch header.kind {
    case .snapshotHead, .snapshotPart, .snapshotEnd, .snapshotOffer, .snapshotPull:
      SnapshotID(header).lastSeal != nil && groupConfigurations.contains(where: \.isForked)
    default: false
    }
  }

  /// Passes on a bundle's record for a group of another host, as a frame; false if it is for this one.
  func passOn(_ record: WireHeader, body: RawSpan, from sender: PeerSender) -> Bool {
    guard let siblings, !configuration.share.has(record.group), record.kind != .notice else {
      return false
    }
    // Without memory it is lost, as any message may be.
    guard let room = try? arena.allocate(record.frameByteCount) else { return true }
    let frame = room.slice(0..<record.frameByteCount)
    var header = record
    frame.write(body, at: WireHeader.byteCount)
    frame.seal(&header)
    siblings.pass(
      frame.object, from: sender.node, incarnation: sender.incarnation,
      to: configuration.share.owner(of: record.group))
    return true
  }

  /// Handles a frame that another host of this node received.
  ///
  /// - Parameter incarnation: The data folder in the peer's hello on that connection. A frame from
  ///   a folder other than the one known here is dropped, because its promises may be forgotten.
  package func received(_ frame: [UInt8], passedOnFrom peer: NodeID, incarnation: UInt64) {
    guard !isStopping, peerDirectory.incarnation(of: peer) == incarnation,
      let frame = try? Bytes(copying: frame, in: reactor.pool)
    else { return }
    if let header = try? WireHeader(verifyingHeaderOf: frame.span, cluster: cluster),
      header.kind == .pulse
    {
      guard (try? WireHeader(verifying: frame.span, cluster: cluster)) != nil else { return }
      let body = frame.span.extracting(droppingFirst: WireHeader.byteCount)
      return receivedHeartbeat(header, body, from: peer)
    }
    // A corrupt frame was corrupted in transit, and is dropped like a lost one.
    _ = handle(frame.span, from: peer) { frame }
  }
}
