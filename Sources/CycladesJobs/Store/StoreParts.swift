import CycladesReplication
internal import CycladesClient
internal import CycladesMapReduce
internal import CycladesStore
internal import CycladesTransport
internal import FoundationEssentials
internal import Logging
internal import Synchronization

/// The workers' side of a job's output to a store: it writes each part to its shard.
final class StoreParts: PartStore {
  private let writing: StoreWriting
  private let prefix: [UInt8]
  private let shardOfSlot: [UInt16]
  /// Started when the first part is written.
  private let reactors = Mutex<ReactorGroup?>(nil)

  /// The size of one batch of records.
  private static let batchBytes = 128 << 10

  init(_ description: [UInt8]) throws {
    writing = try JSONDecoder().decode(StoreWriting.self, from: Data(description))
    prefix = Array(writing.prefix.utf8)
    shardOfSlot = writing.shards.enumerated().flatMap { index, shard in
      Array(repeating: UInt16(index), count: shard.lastSlot - shard.firstSlot + 1)
    }
    guard shardOfSlot.count == KeySlot.count else {
      throw MapReduceError(
        .protocolViolation, "the shards of \(writing.place) do not cover all hash slots")
    }
  }

  deinit {
    let reactors = reactors.withLock { $0 }
    // Shut down asynchronously, because this may run on one of the group's own threads.
    if let reactors { Task.detached { await reactors.shutdown() } }
  }

  func partition(ofKey text: RawSpan) -> Int {
    let key = prefix + text.copied()
    return Int(shardOfSlot[Int(KeySlot(key.rawSpan).rawValue)])
  }

  func check(_ part: KeptPart) throws {
    var last: [UInt8]?
    var offset = 0
    while case let records = try part.records(from: &offset, limit: 1 << 20), !records.isEmpty {
      // Equal keys follow each other.
      for record in records {
        guard record.key != last else {
          let key = String(decoding: prefix + record.key, as: UTF8.self)
          throw MapReduceError(
            .output,
            "the job produced more than one value for key '\(key)'; a store holds one value per "
              + "key")
        }
        guard !StorePlace.markers.contains(where: { record.key.elementsEqual($0.utf8) }) else {
          let key = String(decoding: record.key, as: UTF8.self)
          throw MapReduceError(
            .output,
            "the job produced the key '\(key)', which is reserved for job markers in a store; "
              + "write the output to a folder instead")
        }
        last = record.key
      }
    }
  }

  func write(
    _ part: KeptPart, partition: Int,
    _ ended: @escaping @Sendable (Result<Void, MapReduceError>) -> Void
  ) {
    do {
      let executor = try reactors.withLock { reactors in
        let started =
          try reactors
          ?? ReactorGroup(name: "parts", logger: Logger(label: "cyclades.jobs.store"))
        reactors = started
        return started.next()
      }
      Task(executorPreference: executor) {
        do {
          try await self.write(part, self.writing.shards[partition], executor)
          ended(.success(()))
        } catch {
          ended(.failure(self.failure(error)))
        }
      }
    } catch {
      ended(.failure(failure(error)))
    }
  }

  private func failure(_ error: any Error) -> MapReduceError {
    error as? MapReduceError
      ?? MapReduceError(.output, "cannot write to \(writing.place)", cause: error)
  }

  private func write(
    _ part: KeptPart, _ shard: StoreWriting.Shard, _ executor: ReactorExecutor
  ) async throws {
    var link = ShardLink(toShardOf: shard.firstSlot, through: writing.nodes, on: executor)
    let success = writing.place.successKey
    // A stale sequence number is fine: another worker has already started.
    _ = try await link.once(
      StoreWriting.Number.started, in: writing.shard(of: success), [[Array("DEL".utf8), success]])
    let set = Array("SET".utf8)
    var (offset, number) = (0, StoreWriting.Number.firstBatch)
    while case let records = try part.records(from: &offset, limit: StoreParts.batchBytes),
      !records.isEmpty
    {
      let commands = records.map { [set, prefix + $0.key, $0.value] }
      try await link.divide(shard) { link, successor in
        let own = commands.filter { successor.has($0[1]) }
        // A stale sequence number is fine: another worker wrote this batch, or the job was ended,
        // which the driver will find out.
        if !own.isEmpty { _ = try await link.once(number, in: successor, own) }
      }
      number += 1
    }
  }
}
