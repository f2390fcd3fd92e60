import CycladesState

extension ActorCluster {
  /// The messages that were set aside in the whole cluster, by shard and then oldest first.
  ///
  /// - Parameters:
  ///   - id: That of the last message of the previous page.
  ///   - limit: The size of a page. Only the last one is shorter.
  public func setAsideMessages(after id: SetAsideMessage.ID? = nil, limit: Int = 1000) async throws
    -> [SetAsideMessage]
  {
    var cursor = try id.map(position) ?? EventPosition(index: 0)
    var found: [SetAsideMessage] = []
    while found.count < limit, cursor.shard < options.shards {
      let request = SetAsideRequest.list(after: cursor.index, countMax: limit - found.count)
      let page: [SetAsideList.Entry] = try await ask(request, of: cursor.shard)
      found += page.map { SetAsideMessage($0, shard: cursor.shard) }
      if page.isEmpty { cursor.shard += 1 }
      cursor.index = page.last?.number ?? 0
    }
    return found
  }

  /// Puts a set-aside message at the end of its mailbox, with all its attempts.
  ///
  /// - Returns: False if it was retried or discarded before.
  @discardableResult public func retryMessage(_ id: SetAsideMessage.ID) async throws -> Bool {
    let position = try position(of: id)
    return try await ask(.resolve(position.index, retries: true), of: position.shard)
  }

  /// Deletes a set-aside message.
  ///
  /// - Returns: False if it was retried or discarded before.
  @discardableResult public func discardMessage(_ id: SetAsideMessage.ID) async throws -> Bool {
    let position = try position(of: id)
    return try await ask(.resolve(position.index, retries: false), of: position.shard)
  }

  private func position(of id: SetAsideMessage.ID) throws -> EventPosition {
    guard let position = EventPosition(id), position.shard < options.shards else {
      let text = String(id.prefix(128)).debugDescription
      throw ReplicationError(
        .notDone, "\(text) is not the ID of a set-aside message of this cluster (not done)")
    }
    return position
  }

  private func ask<Value: Codable & Sendable>(_ request: SetAsideRequest, of shard: Int)
    async throws -> Value
  {
    let call = Request(actor: .shard(shard), invocation: try request.invocation())
    return try await submit(call, to: shard).decoded(droppingUnknownFields: true)
  }
}
