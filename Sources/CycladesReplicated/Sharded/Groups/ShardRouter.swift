import CycladesState

/// Takes the queries that tasks address to shards, and passes each to the group that holds its shard.
final class ShardRouter: CallSink {
  /// Each has every *n*th group.
  private let reactors: [any CallSink]
  private let layout: KnownLayout

  init(_ reactors: [any CallSink], _ layout: KnownLayout) {
    self.reactors = reactors
    self.layout = layout
  }

  func submit(_ call: ReplicaCall, _ bytes: RawSpan) {
    let group = layout.group(of: call.group)
    var prefixed = Reply()
    ShardPrefix.append(call.group, to: &prefixed)
    prefixed.append(bytes)
    let all = prefixed.bytes
    reactors[Int(group) % reactors.count].submit(
      ReplicaCall(call.kind, group: group, call.attachment, for: call.caller), all.rawSpan)
  }
}
