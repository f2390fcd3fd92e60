import CycladesReplication
import CycladesState

extension ActorCluster {
  /// Asks the leader of a shard, and fetches the parts of a large answer.
  ///
  /// - Parameter item: Reads the next fields that follow the header; see `ReadAnswer`.
  nonisolated(nonsending) func read<Header: Codable & Sendable>(
    _ request: ReadRequest, of shard: Int, item: (inout ByteReader) throws -> Void = { _ in }
  ) async throws -> Header {
    // A new leader does not have the answer that its predecessor held.
    for _ in 0..<10 {
      let first = try await answer(to: request, of: shard)
      let held = try first.withBytes { bytes -> (token: UInt64, size: UInt64)? in
        var input = ByteReader(bytes)
        guard input.read(UInt8.self) == ReadRequest.Tag.held.rawValue else { return nil }
        return try (input.number(), input.number())
      }
      guard let held else { return try first.withBytes { try ReadAnswer.decode($0, item: item) } }
      guard let bytes = try await fetch(held.token, size: Int(clamping: held.size), of: shard)
      else { continue }
      return try ReadAnswer.decode(bytes.rawSpan, item: item)
    }
    throw ActorError(
      .timeout, .shard(shard), .notDone, "its leader kept changing during a large read; retry")
  }

  private nonisolated(nonsending) func fetch(_ token: UInt64, size: Int, of shard: Int) async throws
    -> [UInt8]?
  {
    var bytes: [UInt8] = []
    while bytes.count < size {
      let part = try await answer(to: .part(token: token, offset: bytes.count), of: shard)
      guard part.count > 1 else { return nil }
      part.withBytes { bytes.append(copying: $0.extracting(droppingFirst: 1)) }
    }
    return bytes
  }

  private nonisolated(nonsending) func answer(to request: ReadRequest, of shard: Int) async throws
    -> SmallBytes
  {
    let call = Request(actor: .shard(shard), invocation: try request.invocation())
    do { return try await submit(call, to: shard) } catch let error as ActorError {
      let isSilent = error.code == .timeout && client?.link.isOutdated != true
      throw ActorError(
        error.code, error.actor, .notDone,
        isSilent ? "no leader has answered within \(options.callTimeout)" : error.message)
    }
  }
}
