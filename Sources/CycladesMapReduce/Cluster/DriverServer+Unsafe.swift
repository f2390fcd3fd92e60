internal import CycladesReplication
internal import CycladesTransport
import Glibc

/// The driver's server for workers: serves input files and writes received parts to the output
/// folder.
///
/// It serves only the files in the job's plan, and only to peers that know the job's token. A
/// worker's unfinished parts are discarded when it disconnects.
final class DriverServer: Endpoint {
  private let reactor: Reactor
  private let job: UInt64
  private let partitions: Int
  private let syncs: Bool
  private let folder: any JobOutput
  private let token: UInt64
  /// Keyed by path bytes, because `String` equality ignores Unicode normalisation.
  let inputs: [[UInt8]: FileIdentity]
  private var files: [[UInt8]: Int32] = [:]
  private var workers: [ConnectionID: [Attempt: OpenPart]] = [:]

  private struct OpenPart {
    let writer: PartWriter
    var pieces = 0
  }

  /// The maximum number of cached file descriptors.
  private static let fileLimit = 64

  init(_ spec: JobSpec, folder: any JobOutput, token: UInt64, on reactor: Reactor) {
    self.reactor = reactor
    self.folder = folder
    self.token = token
    inputs = Dictionary(
      spec.splits.flatMap(\.segments).map { (Array($0.path.utf8), $0.identity) }
    ) { first, _ in first }
    job = spec.id
    partitions = spec.setup.partitions
    syncs = spec.setup.syncs
  }

  deinit { for file in files.values { close(file) } }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    do {
      if Frame.kind(of: bytes) == .partData, workers[connection] != nil {
        return try take(DataFrame(verifying: bytes, .partData), connection)
      }
      let frame = try Frame(verifying: bytes)
      guard frame.job == job else { throw refusal }
      switch frame.kind {
      case .greet where frame.extra == token: workers[connection] = [:]
      case .readFile where workers[connection] != nil: try answer(frame, connection)
      case .partEnd where workers[connection] != nil: try finish(frame, connection)
      case .abandon where workers[connection] != nil:
        workers[connection]?[frame.namedAttempt] = nil
      default: throw refusal
      }
    } catch {
      reactor.close(connection, flush: false, reason: .protocolViolation)
    }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) { workers[connection] = nil }

  private var refusal: MapReduceError {
    MapReduceError(.protocolViolation, "invalid or unauthenticated request from a worker")
  }

  // MARK: Input

  private func answer(_ request: Frame, _ connection: ConnectionID) throws {
    var reader = ByteReader(request.payload.rawSpan)
    let path = try reader.readString()
    let (offset, count) = (Int(clamping: request.extra), request.partition)
    guard let identity = inputs[Array(path.utf8)], count <= DataFrame.pieceBytes else {
      throw refusal
    }
    do {
      let file = try open(path, identity)
      var name = Frame(.fileData, job: job)
      name.map = request.map
      name.extra = request.extra
      let data = try unsafe DataFrame(name, limit: count, in: reactor.pool) { start in
        var done = 0
        while done < count {
          let read = unsafe pread(file, start + done, count - done, off_t(offset + done))
          if read < 0 && errno == EINTR { continue }
          guard read >= 0 else { throw Files.failed(.input, "read input", path) }
          if read == 0 { break }
          done += read
        }
        return done
      }
      try Files.checkInput(file, path, identity)
      reactor.send(connection, data.bytes)
    } catch {
      fail(connection, error) { $0.map = request.map }
    }
  }

  private func open(_ path: String, _ identity: FileIdentity) throws -> Int32 {
    let name = Array(path.utf8)
    if let file = files[name] { return file }
    if files.count >= DriverServer.fileLimit {
      for file in files.values { close(file) }
      files = [:]
    }
    let file = try Files.openInput(path, identity)
    files[name] = file
    return file
  }

  // MARK: Output

  private func part(
    _ name: Attempt, pieces: Int, _ connection: ConnectionID
  ) throws -> OpenPart {
    if let part = workers[connection]?[name] {
      guard part.pieces == pieces else { throw refusal }
      return part
    }
    guard pieces == 0, case .reduce(let partition) = name.task,
      (0..<partitions).contains(partition)
    else { throw refusal }
    let path = folder.temporaryPath(partition: partition, attempt: name.number)
    return OpenPart(writer: try PartWriter(path: path, syncs: syncs))
  }

  private func take(_ data: DataFrame, _ connection: ConnectionID) throws {
    let name = Attempt(task: .reduce(data.partition), number: data.attempt)
    guard data.job == job else { throw refusal }
    do {
      var part = try part(name, pieces: data.sequence, connection)
      try unsafe data.withPayload { try unsafe part.writer.append($0) }
      part.pieces += 1
      workers[connection]?[name] = part
      acknowledge(connection, name) { $0.sequence = part.pieces }
    } catch let error as MapReduceError where error.code != .protocolViolation {
      workers[connection]?[name] = nil
      fail(connection, error) { $0.set(name) }
    }
  }

  private func finish(_ end: Frame, _ connection: ConnectionID) throws {
    let name = end.namedAttempt
    let expected = try PartInfo(end.payload)
    do {
      let part = try part(name, pieces: end.sequence, connection)
      workers[connection]?[name] = nil
      let info = try part.writer.finish()
      guard info.byteCount == expected.byteCount, info.digest == expected.digest else {
        throw MapReduceError(
          .output, "a part was corrupted between its worker and the driver: size or digest mismatch"
        )
      }
      acknowledge(connection, name) {
        $0.sequence = end.sequence
        $0.extra = 1
      }
    } catch let error as MapReduceError where error.code != .protocolViolation {
      fail(connection, error) { $0.set(name) }
    }
  }

  private func acknowledge(
    _ connection: ConnectionID, _ name: Attempt, _ fill: (inout Frame) -> Void
  ) {
    var frame = Frame(.partKept, job: job)
    frame.set(name)
    frame.extra = 0
    fill(&frame)
    reactor.send(connection, frame)
  }

  private func fail(
    _ connection: ConnectionID, _ error: any Error, _ fill: (inout Frame) -> Void
  ) {
    var frame = Frame(.driverFailed, job: job)
    fill(&frame)
    frame.payload = MapReduceError(wrapping: error).payload
    reactor.send(connection, frame)
  }
}
