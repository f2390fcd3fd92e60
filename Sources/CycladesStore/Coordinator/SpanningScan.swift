internal import CycladesStateMachine

/// One page of SCAN, which goes on in the next shard until it has COUNT keys. Some caches scan only
/// once, with a COUNT above the number of keys.
final class SpanningScan {
  private let request: UnpackedCommand
  private let retries: Retries
  private let done: TransactionCoordinator.Completion
  private var page = ScanPage()

  /// `nil` for any other program.
  init?(
    _ program: TransactionProgram, _ retries: Retries,
    _ done: @escaping TransactionCoordinator.Completion
  ) {
    guard program.form == .command, PackedCommand.command(of: program.commands[0])?.scope == .scan,
      let request = UnpackedCommand(program.commands[0], retries.coordinator.list)
    else { return nil }
    (self.request, self.retries, self.done) = (request, retries, done)
  }

  func start() { read(request.packed(request.words), isFirst: true) }

  private func read(_ packed: [UInt8], isFirst: Bool) {
    // It finds the shard by the cursor.
    ShardRetry(packed, TransactionProgram(commands: [packed]), deferredBy: 0, retries, late: nil) {
      [self] result in
      guard case .executed(let reply) = result, let next = ScanPage(reply) else {
        return done(isFirst ? result : .executed(page.reply))
      }
      page.append(next)
      guard page.continues(toCount: request.scanCount), let table = retries.coordinator.host?.table
      else { return done(.executed(page.reply)) }
      read(
        request.scan(from: page.cursor, count: request.scanCount - page.count, table).packed,
        isFirst: false)
    }?.attempt()
  }
}
