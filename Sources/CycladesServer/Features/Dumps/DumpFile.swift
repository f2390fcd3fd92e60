import CycladesReplication
import CycladesStore
import CycladesTransport
import Glibc
import Synchronization

/// An RDB file in the data folder. Its encoding and I/O run on other threads, so that the reactor
/// never waits for them.
final class DumpFile: Sendable {
  /// The open file and its encoder. Unchecked: `perform` lets one thread at a time use it.
  final class Contents: @unchecked Sendable {
    private let folder: String
    private let path: String
    private var descriptor: Int32?
    private var writer: DumpFileWriter?
    private(set) var byteCount = 0

    fileprivate init(folder: String, path: String) { (self.folder, self.path) = (folder, path) }

    deinit {
      guard let descriptor else { return }
      try? Files.remove(path)
      Files.release(descriptor)
    }

    /// Creates the file under its temporary name, or empties it.
    func begin(functions: [[UInt8]], isPart: Bool = false) throws {
      if let old = descriptor.take() { Files.close(old) }
      descriptor = try Files.open(path, O_RDWR | O_CREAT | O_TRUNC)
      (writer, byteCount) = (DumpFileWriter(functions: functions, isPart: isPart), 0)
    }

    func add(_ part: [UInt8], of shard: Int, slots: Range<Int>) throws {
      try append(writer!.add(part, of: shard, slots: slots))
    }

    func finish() throws {
      let (header, end) = writer!.finish()
      writer = nil
      try append(end)
      try Files.write(header, to: descriptor!, path, at: 0)
    }

    /// Gives the finished file its final name, durably.
    func commit() throws {
      try Files.sync(descriptor!, path)
      try Files.rename(path, to: "\(folder)/\(DumpFile.name)")
      Files.close(descriptor.take()!)
      try Files.syncFolder(folder)
    }

    func read(at offset: Int) throws -> [UInt8] {
      try Files.read(descriptor!, path, at: offset, count: DumpFile.chunkBytes)
    }

    private func append(_ bytes: [UInt8]) throws {
      // One write takes less than 2 GiB.
      for start in stride(from: 0, to: bytes.count, by: DumpFile.chunkBytes) {
        let chunk = Array(bytes[start...].prefix(DumpFile.chunkBytes))
        try Files.write(chunk, to: descriptor!, path, at: byteCount)
        byteCount += chunk.count
      }
    }
  }

  static let name = "dump.rdb"
  static let chunkBytes = 1 << 20
  private static let temporaryPrefix = "temp-dump-"

  private let contents: Mutex<Contents>
  private let mailbox: Mailbox

  init(in folder: String, reactor: Reactor) {
    let path = "\(folder)/\(Self.temporaryPrefix)\(UInt64.random(in: 0 ... .max)).rdb"
    contents = Mutex(Contents(folder: folder, path: path))
    mailbox = reactor.mailbox
  }

  /// Removes the temporary files that a crash has left in a folder.
  static func removeLeftovers(in folder: String) {
    for name in (try? Files.names(in: folder)) ?? [] where name.hasPrefix(temporaryPrefix) {
      try? Files.remove("\(folder)/\(name)")
    }
  }

  /// Runs `work` on another thread, and then `done` on the reactor.
  func perform<Value: Sendable>(
    _ work: @escaping @Sendable (Contents) throws -> Value,
    then done: @escaping (Result<Value, any Error>) -> Void
  ) {
    let receiver = Receiver(done)
    let isStarted = startThread(name: "rdb") { [self] in
      let result = contents.withLock { contents in Result { try work(contents) } }
      mailbox.post { _ in receiver.take()?(result) }
    }
    if isStarted { return }
    let refusal = ReplicationError(.ioFailed, "cannot start a thread")
    mailbox.post { _ in receiver.take()?(.failure(refusal)) }
  }
}
