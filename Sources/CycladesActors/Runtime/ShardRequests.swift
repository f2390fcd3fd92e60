import CycladesOperations
import CycladesReplication
import CycladesState

/// Routes the calls to `ActorAddress.shard`, which ask the shard itself and no actor.
enum ShardRequests {
  static func serve(
    _ record: borrowing CallRecord, from origin: NodeID, at leader: ShardLeader,
    _ runtime: ActorRuntime
  ) {
    let (id, shard) = (record.id, leader.shard)
    let bytes = record.invocation
    // Without a result, the caller tries again.
    let answer = { (result: SmallBytes?) in
      let reply = result.map { NodeMessage.answer(id, $0, isFinal: true) }
      runtime.send(reply ?? .redirect(id, leader: nil, isVoid: false), about: shard, to: origin)
    }
    let wrapper = CallIdentity.mayWrap(bytes) ? CallIdentity.unwrap(bytes) : nil
    let stableID = wrapper?.identity.client?.id ?? id
    var input = ByteReader(bytes, at: wrapper?.offset ?? 0)
    guard let method = try? input.text(), input.read(UInt32.self) == 1,
      let argument = try? input.fieldSpan()
    else { return }
    let encoded = method == Delivery.method ? .empty : SmallBytes(copying: argument)
    if method == KeysRequest.method, let request: KeysRequest = try? encoded.decoded() {
      return request.serve(in: shard, runtime, answer)
    }
    if method == IndexRequest.method, let request: IndexRequest = try? encoded.decoded() {
      return request.serve(in: shard, runtime, answer)
    }
    if method == ReadRequest.method, let request: ReadRequest = try? encoded.decoded() {
      return runtime.reads.serve(request, id, in: shard, runtime, answer)
    }
    if method == ClaimInquiry.method, let inquiry: ClaimInquiry = try? encoded.decoded() {
      return inquiry.serve(at: leader, runtime, answer)
    }
    if method == WatchRequest.method, let request: WatchRequest = try? encoded.decoded() {
      return leader.watchers.serve(request, leader.gate, answer)
    }
    if method == ArchiveRenewal.method, let renewal: ArchiveRenewal = try? encoded.decoded() {
      return runtime.propose(.archive(renewal), to: shard, answer)
    }
    input = ByteReader(argument)
    guard method == Delivery.method, let delivery = try? Delivery(from: &input) else {
      return SetAsideRequest.serve(
        encoded, stableID, in: shard, runtime, answer)
    }
    leader.accept(delivery, byteCount: argument.byteCount, answer)
  }
}
