import CycladesPaxos
package import CycladesTransport

// What an app or a client wants goes to the courier of its group. The outcome comes to the delegate with the
// context, never from inside these calls.

extension ReplicaHost {
  /// Submits a command; the outcome comes to the delegate with `context`.
  ///
  /// A large command that an endpoint of this reactor is just being shown as input is not copied.
  public func write(_ group: UInt32, _ context: RequestContext, _ command: RawSpan) {
    if let body = keep(command, for: group) {
      return write(group, context, KeptCommand(body: body))
    }
    unsafe command.withUnsafeBytes { bytes in
      unsafe write(group, context, byteCount: bytes.count) { unsafe copy(bytes, to: $0) }
    }
  }

  /// Submits a command of `byteCount` bytes that `encode` writes straight into the request.
  package func write(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void
  ) {
    anticipation.came()
    submit(group, context) { courier in
      defer { if anticipation.hasVanguard { courier.sealVanguard() } }
      return unsafe courier.write(context, byteCount, encode)
    }
  }

  /// Keeps a large part of a command where it was received; `nil` when it has to be copied.
  package func keep(_ bytes: RawSpan, for group: UInt32) -> Bytes? {
    bytes.byteCount >= KeptCommand.byteCountMin ? reactor.keep(bytes) : nil
  }

  /// Submits a command around a part that was kept.
  package func write(_ group: UInt32, _ context: RequestContext, _ command: KeptCommand) {
    anticipation.came()
    submit(group, context) { courier in courier.write(context, command) }
  }

  /// Submits a query; the answer comes to the delegate with `context`.
  public func read(_ group: UInt32, _ context: RequestContext, _ query: RawSpan) {
    unsafe query.withUnsafeBytes { bytes in
      unsafe read(group, context, byteCount: bytes.count) { unsafe copy(bytes, to: $0) }
    }
  }

  /// Submits a query of `byteCount` bytes that `encode` writes straight into the request.
  package func read(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void
  ) {
    submit(group, context) { courier in
      unsafe courier.read(context, byteCount, encode)
    }
  }

  /// As ``read(_:_:_:)``, but answered by this node's own copy of the state, as soon as that has all that
  /// was decided when the leader was asked.
  public func readHere(_ group: UInt32, _ context: RequestContext, _ query: RawSpan) {
    unsafe query.withUnsafeBytes { bytes in
      submit(group, context) { courier in
        unsafe courier.readHere(context, bytes.count) { unsafe copy(bytes, to: $0) }
      }
    }
  }

  private func submit(
    _ group: UInt32, _ context: RequestContext, _ body: (Courier) -> Refusal?
  ) {
    let refusal: Refusal? =
      if isStopping {
        .stopping
      } else if group >= UInt32(couriers.count) {
        .noSuchGroup
      } else {
        body(couriers[Int(group)])
      }
    if refusal == nil { busy.insert(Int(group)) }
    hasNewWork = true
    if let refusal { refused.append((context, refusal)) }
  }

  func deliverRefusals() {
    let refusals = refused
    refused = []
    for (context, refusal) in refusals {
      delegate?.completed(context, .notDone(refusal), RawSpan())
    }
  }
}

/// Copies all there is, which may be nothing.
private func copy(_ bytes: UnsafeRawBufferPointer, to target: UnsafeMutableRawPointer) {
  if let source = bytes.baseAddress {
    unsafe target.copyMemory(from: source, byteCount: bytes.count)
  }
}
