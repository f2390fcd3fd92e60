import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Spreads the values of CONFIG SET to all nodes: a last-writer-wins map, kept by gossip.
///
/// Every node that knows a value repeats it, for nodes that were down or join later. So, as in
/// Redis, a value is not stored, and lasts until all nodes have stopped.
///
/// A notice is its `NoticeKind`, then one line `time name value` for each parameter.
final class SharedSettings: Feature {
  private struct Entry {
    /// Cluster time in milliseconds, raised above that of the entry which it replaced.
    var time: UInt64
    var value: String
  }

  /// Gives a parameter on this reactor the value that was set elsewhere.
  var onChange: ((_ name: String, _ value: String) -> Void)?

  /// The parameters without an effect that clients have set.
  var inertValues: [String: String] = [:]
  private let cluster: ClusterView
  private var entries: [String: Entry] = [:]
  private var isGossiping = false

  private static let gossipInterval = Duration.milliseconds(250)

  init(_ cluster: ClusterView) { self.cluster = cluster }

  /// Broadcasts values that this reactor has taken already.
  func publish(_ values: [(name: String, value: String)]) {
    guard !values.isEmpty else { return }
    for (name, value) in values {
      entries[name] = Entry(
        time: max(cluster.host.time, (entries[name]?.time ?? 0) &+ 1), value: value)
    }
    let notice = notice
    cluster.host.notify(notice.rawSpan)
    startGossip()
  }

  private var notice: [UInt8] {
    let lines = entries.sorted { $0.key < $1.key }.map { "\($1.time) \($0) \($1.value)\n" }
    return [NoticeKind.settings.rawValue] + lines.joined().utf8
  }

  private func startGossip() {
    guard !isGossiping, cluster.share.index == 0 else { return }
    isGossiping = true
    scheduleGossip()
  }

  private func scheduleGossip() {
    cluster.reactor.schedule(after: Self.gossipInterval) { [weak self] in
      guard let self, onChange != nil else { return }
      let notice = notice
      cluster.host.remind(notice.rawSpan)
      scheduleGossip()
    }
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.settings] }

  func release() { onChange = nil }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    for line in String(decoding: notice.extracting(1..<notice.byteCount)).split(separator: "\n") {
      let fields = line.split(separator: " ", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3, let time = UInt64(fields[0]) else { continue }
      let (name, value) = (String(fields[1]), String(fields[2]))
      // The value decides between concurrent changes, so that all nodes choose the same.
      if let known = entries[name], (known.time, known.value) >= (time, value) { continue }
      entries[name] = Entry(time: time, value: value)
      onChange?(name, value)
      startGossip()
    }
  }
}
