internal import CycladesStateMachine

/// Takes the items of a ``Pipeline`` apart.
final class PipelineItemReader {
  private let block = ArgumentList()
  private let list = ArgumentList()

  /// A shard searches the keys of a pipelined script one by one.
  private static let scriptKeysMax = 64
  /// Each script of a block is logged with the sources of all.
  private static let blockScriptsMax = 16

  static func isBlock(_ item: RawSpan) -> Bool {
    PackedCommand.code(of: PackedCommand.unwrapped(item)) == PackedCommand.transactionCode
  }

  /// Visits an item's command, or those of its block, without a ``ScriptContext``.
  ///
  /// - Returns: false if it has WATCH or an internal command.
  @discardableResult
  func forEachCommand(of item: RawSpan, _ visit: (Command, borrowing Arguments) -> Void) -> Bool {
    let bytes = PackedCommand.unwrapped(item)
    guard Self.isBlock(item) else { return decode(bytes, visit) }
    guard PackedCommand.decode(bytes, into: block) != nil else { return false }
    let parts = Arguments(bytes, block)
    guard parts.count > 1, parts.integer(0) == 0 else { return false }
    for index in 1..<parts.count where !decode(parts[index], visit) { return false }
    return true
  }

  /// Visits the keys of some sized items.
  func forEachKey(of items: RawSpan, _ visit: (RawSpan) -> Void) {
    _ = SizedItems.forEach(items) { item in
      forEachCommand(of: item) { command, arguments in
        for position in command.keyPositions(ofPacked: arguments) { visit(arguments[position]) }
      }
    }
  }

  /// `nil` if a packed command cannot be an item.
  func traits(of item: RawSpan) -> Pipeline.Traits? {
    guard item.byteCount <= Pipeline.itemBytesMax else { return nil }
    let hasContext = PackedCommand.code(of: item) == PackedCommand.scriptContextCode
    let isBlock = Self.isBlock(item)
    var traits = Pipeline.Traits(isRead: true)
    traits.isCompound = isBlock
    var (isAdmitted, scriptCount) = (true, 0)
    let isValid = forEachCommand(of: item) { command, arguments in
      var keyCount = 0
      for _ in command.keyPositions(ofPacked: arguments) { keyCount += 1 }
      if command.flags.contains(.script) {
        scriptCount += 1
        if !hasContext || !(1...Self.scriptKeysMax).contains(keyCount) { isAdmitted = false }
      } else if !command.isPipelinable {
        // The arguments must name all its keys.
        let namesKeys = keyCount > 0 && !command.isSort && !command.crossesDatabases
        if !isBlock || !namesKeys { isAdmitted = false }
      }
      if !command.isPipelinable, keyCount > 1 { traits.isCompound = true }
      if !command.isPipelinable || !command.isValidatable { traits.isRead = false }
    }
    traits.hasScripts = scriptCount > 0
    return isValid && isAdmitted && scriptCount <= Self.blockScriptsMax ? traits : nil
  }

  private func decode(_ packed: RawSpan, _ visit: (Command, borrowing Arguments) -> Void) -> Bool {
    guard let header = PackedCommand.decode(packed, into: list),
      let command = Command.coded(header.code)
    else { return false }
    visit(command, Arguments(packed, list))
    return true
  }
}

extension Pipeline {
  /// Gets the result of a batch. If that was executed, the range has this pipeline's sized replies.
  package typealias Completion = (TransactionResult, Range<Int>) -> Void

  /// Visits the items, with the digest and the source of a call that has only the digest.
  package func forEachItem(_ visit: ([UInt8], (digest: UInt64, bytes: [UInt8])?) -> Void) {
    let (bytes, list) = (items.bytes, ArgumentList())
    _ = SizedItems.forEach(bytes.rawSpan) { visit($0.array, source(of: $0, list)) }
  }

  func source(of item: RawSpan, _ list: ArgumentList) -> (digest: UInt64, bytes: [UInt8])? {
    guard !sources.isEmpty, PackedCommand.code(of: item) == PackedCommand.scriptContextCode,
      PackedCommand.decode(item, into: list) != nil, list.count == 2,
      let digest = try? ScriptContext(Arguments(item, list)).digest
    else { return nil }
    return sources[digest].map { (digest, $0) }
  }

  /// Each item as a transaction of its own.
  func programs(_ list: ArgumentList) -> [TransactionProgram] {
    var programs: [TransactionProgram] = []
    forEachItem { item, source in
      let packed = source.map { ScriptContext.adding($0.bytes, to: item) } ?? item
      programs.append(TransactionProgram(packed, list) ?? TransactionProgram(commands: [packed]))
    }
    return programs
  }
}
