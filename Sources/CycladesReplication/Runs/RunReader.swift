package import CycladesTransport
internal import DequeModule
import Glibc

/// Finishes lookups through a reactor, which never waits for them.
package final class RunReader {
  private let reactor: Reactor
  private var waiting = Deque<() -> Void>()
  private var runningCount = 0
  private var isStarting = false
  /// With epoll, reads share four threads with the log.
  private let runningMax: Int

  /// A larger block is read and decoded on another thread.
  private static let blockBytesMax = 256 << 10

  package init(_ reactor: Reactor) {
    self.reactor = reactor
    runningMax = reactor.io == .epoll ? 2 : 64
  }

  /// - Parameters:
  ///   - decode: Takes the finished lookup, on any thread.
  ///   - done: Called on the reactor, perhaps before this returns.
  package func finish<Search: RunSearch, Value: Sendable>(
    _ lookup: Search, decode: @escaping @Sendable (Search) -> Value,
    done: @escaping (Result<Value, RunError>) -> Void
  ) {
    let read = Read(lookup, self, decode, done)
    if runningCount < runningMax, waiting.isEmpty {
      runningCount += 1
      read.advance()
    } else {
      waiting.append(read.advance)
    }
  }

  /// Drops the lookups that wait.
  package func stop() { waiting = [] }

  private func ended() {
    runningCount -= 1
    // A lookup may end at once, and recursion would overflow the stack.
    if exchange(&isStarting, with: true) { return }
    while runningCount < runningMax, let start = waiting.popFirst() {
      runningCount += 1
      start()
    }
    isStarting = false
  }

  private final class Read<Search: RunSearch, Value: Sendable>: FileCompletion {
    private var lookup: Search
    private let reader: RunReader
    private let decode: @Sendable (Search) -> Value
    private let done: (Result<Value, RunError>) -> Void
    private var pending: (run: Run, range: Range<Int>, descriptor: Int32)?

    init(
      _ lookup: Search, _ reader: RunReader, _ decode: @escaping @Sendable (Search) -> Value,
      _ done: @escaping (Result<Value, RunError>) -> Void
    ) {
      self.lookup = lookup
      self.reader = reader
      self.decode = decode
      self.done = done
    }

    deinit { if let pending { Files.close(pending.descriptor) } }

    func advance() {
      do throws(RunError) {
        guard let next = try lookup.nextRead() else { return end(.success(decode(lookup))) }
        let (run, range) = (next.run, next.range)
        if range.count > RunReader.blockBytesMax { return finishOnThread() }
        let descriptor: Int32
        do { descriptor = try Files.open(run.path ?? "", O_RDONLY) } catch {
          throw run.fail(error)
        }
        pending = (run, range, descriptor)
        let part = RunFormat.fileRange(of: range)
        reader.reactor.read(
          part.count, from: descriptor, at: Int64(part.lowerBound), completion: self, token: 0)
      } catch {
        end(.failure(error))
      }
    }

    private func finishOnThread() {
      reader.reactor.offload("runs") { [lookup, decode] in
        Result {
          var lookup = lookup
          try lookup.finish()
          return decode(lookup)
        }.mapError { $0 as! RunError }
      } done: { [self] in
        end($0)
      }
    }

    /// A blocking read needs no block of the pool, and tells a bad sector from other errors.
    func completed(_ token: UInt64, result: Int) {
      Files.close(pending.take()!.descriptor)
      finishOnThread()
    }

    func completed(_ token: UInt64, bytes: Bytes) {
      let (run, range, descriptor) = pending.take()!
      Files.close(descriptor)
      guard bytes.byteCount == RunFormat.fileRange(of: range).count else {
        return end(.failure(run.fail("it is truncated")))
      }
      do {
        try RunFormat.withoutHeaders(bytes.span, of: range) {
          try lookup.take($0, at: range.lowerBound)
        }
      } catch {
        return end(.failure(error as! RunError))
      }
      advance()
    }

    private func end(_ result: Result<Value, RunError>) {
      done(result)
      reader.ended()
    }
  }
}
