import CycladesPaxos
package import CycladesTransport

// Commands and queries go to the `RequestForwarder` of their group. The delegate gets the outcome
// with the context later, never from inside these calls.

extension ReplicaHost {
  /// Submits a command; the delegate gets the outcome with `context`.
  ///
  /// A large command is not copied if it lies in the input that an endpoint of this reactor is
  /// currently handling.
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
    // The commands of several shards are batches already, and come in waves.
    if app == nil || group >= replicas.count || replicas[Int(group)]?.forking == nil {
      batching.noteCommand()
    }
    submit(group, context) { forwarder in
      defer { if batching.isFirstBatchFull { forwarder.sealFirstBatch() } }
      return forwarder.write(context, byteCount) { builder throws(TransportError) in
        unsafe try builder.append(byteCount, encode)
      }
    }
  }

  /// Retains a large part of a command in its receive buffer; `nil` if it has to be copied.
  package func keep(_ bytes: RawSpan, for group: UInt32) -> Bytes? {
    bytes.byteCount >= KeptCommand.byteCountMin ? reactor.keep(bytes) : nil
  }

  /// Submits a command whose body was retained with `keep`.
  package func write(_ group: UInt32, _ context: RequestContext, _ command: KeptCommand) {
    batching.noteCommand()
    submit(group, context) { forwarder in forwarder.write(context, command) }
  }

  /// Submits a linearizable query; the delegate gets the reply with `context`.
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
    submit(group, context) { forwarder in
      forwarder.read(context, byteCount) { builder throws(TransportError) in
        unsafe try builder.append(byteCount, encode)
      }
    }
  }

  /// Submits a follower read. Like ``read(_:_:_:)``, but the local replica answers, once it has
  /// applied everything up to the leader's read index.
  public func readHere(_ group: UInt32, _ context: RequestContext, _ query: RawSpan) {
    unsafe query.withUnsafeBytes { bytes in
      submit(group, context) { forwarder in
        forwarder.readHere(context, bytes.count) { builder throws(TransportError) in
          unsafe try builder.append(bytes.count) { unsafe copy(bytes, to: $0) }
        }
      }
    }
  }

  private func submit(
    _ group: UInt32, _ context: RequestContext, _ body: (RequestForwarder) -> Refusal?
  ) {
    let refusal: Refusal? =
      if isStopping {
        .stopping
      } else if group >= UInt32(forwarders.count) {
        .noSuchGroup
      } else {
        body(forwarders[Int(group)])
      }
    if refusal == nil { busy.insert(Int(group)) }
    hasNewWork = true
    if let refusal { refused.append((context, refusal)) }
  }

  func completeRefused() {
    let refusals = refused
    refused = []
    for (context, refusal) in refusals {
      complete(context, .notDone(refusal), RawSpan())
    }
  }
}

/// Copies a buffer, which may be empty.
private func copy(_ bytes: UnsafeRawBufferPointer, to target: UnsafeMutableRawPointer) {
  if let source = bytes.baseAddress {
    unsafe target.copyMemory(from: source, byteCount: bytes.count)
  }
}
