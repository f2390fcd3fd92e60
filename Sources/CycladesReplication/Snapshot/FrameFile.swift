import CycladesPaxos
import CycladesTransport
internal import DequeModule
import Glibc

/// Receives the progress of a `FrameFile`.
protocol FrameFileOwner: AnyObject {
  /// Everything appended so far is written, though not durable.
  func drained(_ file: FrameFile)
  /// The file is durable, and has its name.
  func finished(_ file: FrameFile)
  /// The file could not be written and is gone; nothing further comes.
  func failed(_ file: FrameFile, _ error: ReplicationError)
}

/// A file that is written frame by frame through the reactor, and renamed once it is durable: after
/// a crash it is complete or absent.
///
/// One write is in flight at a time; frames appended meanwhile go with the next.
final class FrameFile: FileCompletion {
  let path: String
  /// The offset of each frame, followed by the end of the last one.
  private(set) var offsets = [0]

  private enum Token {
    static let write: UInt64 = 1
    static let sync: UInt64 = 2
    static let folder: UInt64 = 3
    static let partSync: UInt64 = 4
  }

  private static let framesPerWrite = 64
  /// The file is fsynced whenever it has grown by this much, because the log shares the disk. A log
  /// write waited 400 ms behind one flush of 512 MiB, and 40 to 80 ms with this limit.
  private static let unsyncedBytesMax = 1 << 20

  private unowned let owner: any FrameFileOwner
  private let folder: DataFolder
  private let reactor: Reactor
  private let isRun: Bool
  private var descriptor: Int32
  private var waiting: Deque<Bytes> = []
  private var parity = FileParity()
  private var written = 0
  private var synced = 0
  private var inFlightBytes = 0
  private var isBusy = false
  private var isFinishing = false
  private var isDiscarded = false

  /// Starts the file that will be called `name` in the data folder.
  init(
    _ name: String, folder: DataFolder, reactor: Reactor, owner: any FrameFileOwner
  ) throws(ReplicationError) {
    self.folder = folder
    self.reactor = reactor
    self.owner = owner
    path = folder.path + "/" + name
    isRun = SnapshotFormat.isRun(name)
    let unfinished = path + SnapshotFormat.unfinished
    func create() throws(ReplicationError) -> Int32 {
      try Files.open(unfinished, O_WRONLY | O_CREAT | O_TRUNC)
    }
    if let ballast = folder.ballast {
      descriptor = try ballast.creatingFile(create)
    } else {
      descriptor = try create()
    }
  }

  /// Bytes appended and not yet written.
  var backlog: Int { offsets.last! - written }

  /// Appends a frame, by reference.
  func append(_ frame: Bytes) {
    precondition(!isFinishing && !isDiscarded)
    offsets.append(offsets.last! + frame.byteCount)
    parity.add(frame.span)
    waiting.append(frame)
    writeNext()
  }

  /// Appends the parity, and makes the file durable under its name once everything is written.
  func finish() {
    isFinishing = true
    // Without memory for the parity the file is still valid, but cannot be repaired.
    if let parity = try? Bytes(copying: parity.finish().rawSpan, in: reactor.pool) {
      waiting.append(parity)
    }
    writeNext()
  }

  /// Cancels the writing and deletes the file.
  func discard() {
    if isDiscarded { return }
    isDiscarded = true
    waiting.removeAll()
    if !isBusy { close() }
  }

  private func writeNext() {
    if isBusy || isDiscarded { return }
    if written - synced >= FrameFile.unsyncedBytesMax {
      isBusy = true
      return reactor.sync(descriptor, completion: self, token: Token.partSync)
    }
    if waiting.isEmpty {
      guard isFinishing else { return }
      isBusy = true
      return reactor.sync(descriptor, completion: self, token: Token.sync)
    }
    let batch = Array(waiting.prefix(FrameFile.framesPerWrite))
    waiting.removeFirst(batch.count)
    inFlightBytes = batch.reduce(0) { $0 + $1.byteCount }
    isBusy = true
    if let ballast = folder.ballast, ballast.isDiskShort,
      !ballast.allocate(written..<written + inFlightBytes, of: descriptor, isForCompaction: true)
    {
      // The owner may be in the middle of an append.
      reactor.schedule(after: .zero) { [self] in completed(Token.write, result: -Int(ENOSPC)) }
      return
    }
    reactor.write(
      batch, to: descriptor, at: Int64(written), durable: false, completion: self,
      token: Token.write)
  }

  func completed(_ token: UInt64, result: Int) {
    isBusy = false
    if isDiscarded { return close() }
    switch token {
    case Token.write:
      guard result == inFlightBytes else {
        return fail("write", result < 0 ? Int32(-result) : ENOSPC)
      }
      written += result
      proceed()
    case Token.partSync:
      if result < 0 { return fail("sync", Int32(-result)) }
      // Snapshots are rarely read, and cached they would take as much memory as the state. A page that
      // the last range ended in is still there. Runs have no other cache.
      if !isRun {
        Files.evictPages(descriptor, in: max(0, synced - Self.unsyncedBytesMax)..<written)
      }
      synced = written
      proceed()
    case Token.sync:
      if result < 0 { return fail("sync", Int32(-result)) }
      do {
        try Files.rename(path + SnapshotFormat.unfinished, to: path)
      } catch {
        return abort(error)
      }
      isBusy = true
      reactor.sync(folder.descriptor, completion: self, token: Token.folder)
    default:
      if result < 0 { return fail("sync folder of", Int32(-result)) }
      Files.close(descriptor)
      descriptor = -1
      owner.finished(self)
    }
  }

  private func proceed() {
    writeNext()
    if !isBusy { owner.drained(self) }
  }

  private func fail(_ what: String, _ code: Int32) {
    abort(Files.failure(what, path, code))
  }

  private func abort(_ error: ReplicationError) {
    isDiscarded = true
    close()
    owner.failed(self, error)
  }

  private func close() {
    if descriptor < 0 { return }
    // Already gone if it was renamed. It is complete then, and the next start finds it.
    try? Files.remove(path + SnapshotFormat.unfinished)
    Files.release(descriptor)
    descriptor = -1
  }
}
