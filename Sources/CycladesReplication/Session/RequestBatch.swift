import CycladesTransport

/// The items collected for one request, and their callers' contexts.
struct RequestBatch: ~Copyable {
  /// Bytes left free before the first item, for headers.
  let prefix: Int
  private var builder: RequestBuilder?
  private var contexts: [RequestContext] = []
  private var spares = SpareArrays<RequestContext>()
  /// The sizes of the last two requests, which predict the next. One may be a small first batch.
  private var sizes = (0, 0)
  private var lastCount = 0

  init(prefix: Int) { self.prefix = prefix }

  var isEmpty: Bool { contexts.isEmpty }

  /// Adds an item; returns the size of the batch so far.
  mutating func append(
    _ context: RequestContext, _ encode: RequestBuilder.ItemEncoder, arena: FrameArena
  ) throws(TransportError) -> Int {
    if isEmpty {
      let expected = max(sizes.0, sizes.1, prefix)
      // Small requests vary most, and a large one has the rest of its block.
      let margin = min(expected - prefix + 64, 1024)
      builder = try RequestBuilder(prefix: prefix, capacity: expected + margin, arena: arena)
      contexts = spares.take()
      contexts.reserveCapacity(lastCount)
    }
    let byteCount = try encode(&builder!)
    contexts.append(context)
    return byteCount
  }

  /// Ends the batch.
  mutating func take(
    _ limits: HostLimits
  ) -> (frame: ByteSlice, contexts: [RequestContext], copiedBytes: Int) {
    let taken = builder.take()!
    sizes = (sizes.1, min(taken.byteCount, 2 * limits.requestBytesTarget))
    lastCount = min(taken.count, 1024)
    return (taken.frame, exchange(&contexts, with: []), taken.copiedBytes)
  }

  /// Takes back the contexts of a completed request.
  mutating func recycle(_ contexts: inout [RequestContext]) { spares.recycle(&contexts) }
}
