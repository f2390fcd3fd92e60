import CycladesTransport

/// The items collected for one request, and their callers' contexts.
struct RequestBatch: ~Copyable {
  /// Bytes left free before the first item, for headers.
  let prefix: Int
  private var builder: RequestBuilder?
  private(set) var contexts: [RequestContext] = []
  /// The sizes of the last two requests, which predict the next. One may be a small first batch.
  private var sizes = (0, 0)

  init(prefix: Int) { self.prefix = prefix }

  var isEmpty: Bool { contexts.isEmpty }

  /// Adds an item; returns the size of the batch so far.
  mutating func append(
    _ context: RequestContext, _ encode: RequestBuilder.ItemEncoder, pool: BufferPool
  ) throws(TransportError) -> Int {
    if contexts.isEmpty {
      builder = try RequestBuilder(prefix: prefix, capacity: max(sizes.0, sizes.1), pool: pool)
    }
    let byteCount = try encode(&builder!)
    contexts.append(context)
    return byteCount
  }

  /// Ends the batch. The caller must have read `contexts` before.
  mutating func take(_ limits: HostLimits) -> RequestBuilder {
    let taken = builder.take()!
    sizes = (sizes.1, min(taken.byteCount, 2 * limits.requestBytesTarget))
    // Reserve as many as last time, to avoid repeated growth.
    let room = min(contexts.count, 1024)
    contexts = []
    contexts.reserveCapacity(room)
    return taken
  }
}
