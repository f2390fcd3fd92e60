internal import CycladesStateMachine

/// A pipeline whose MULTI blocks are replaced by their commands. Its transaction makes them atomic.
struct FlatPipeline {
  /// The packed commands, each after its 32-bit size.
  private(set) var commands = Reply()
  /// The positions of each block's commands.
  private(set) var blocks: [Range<Int>] = []
  private(set) var lowestShard = Int.max
  /// Whether a block has keys of several shards.
  private(set) var hasDividedBlock = false
  /// Whether a command must see keys of several shards at once.
  private(set) var needsLoans = false
  private var count = 0

  init(_ pipeline: borrowing Pipeline, _ table: SlotTable, _ list: ArgumentList) {
    let (items, reader) = (pipeline.items.bytes, PipelineItemReader())
    commands.reserve(items.count)
    _ = SizedItems.forEach(items.rawSpan) { item in
      let (first, isBlock) = (count, PipelineItemReader.isBlock(item))
      var shards = ShardRange()
      reader.forEachCommand(of: item) { command, arguments in
        var own = ShardRange()
        for position in command.keyPositions(ofPacked: arguments) {
          let shard = table.shard(of: arguments[position])
          own.insert(shard)
          shards.insert(shard)
        }
        if own.hasSeveral, !command.isPipelinable { needsLoans = true }
        count += 1
        if !isBlock {
          commands.append(sized: item)
        } else if command.flags.contains(.script), let context = UnpackedCommand(item.array, list) {
          let words = [context.words[0], arguments.bytes.array] + context.words[2...]
          commands.append(sized: context.packed(words))
        } else {
          commands.append(sized: arguments.bytes)
        }
      }
      lowestShard = min(lowestShard, shards.lowest)
      guard isBlock else { return }
      blocks.append(first..<count)
      if shards.hasSeveral { hasDividedBlock = true }
    }
  }

  private struct ShardRange {
    var lowest = Int.max
    var highest = Int.min

    var hasSeveral: Bool { lowest < highest }

    mutating func insert(_ shard: Int) {
      lowest = min(lowest, shard)
      highest = max(highest, shard)
    }
  }
}
