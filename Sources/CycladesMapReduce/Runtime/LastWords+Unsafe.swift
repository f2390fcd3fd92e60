internal import CCycladesShuffle
internal import CycladesTransport

/// The message by which a crashing worker tells its coordinator which record it was mapping.
struct LastWords {
  /// The job's secret token.
  let token: UInt64
  let worker: WorkerID
  /// The record. Its length is unknown and given as 0.
  let record: BadRecord

  init(_ payload: [UInt8]) throws {
    var reader = PayloadReader(payload)
    token = try reader.word()
    worker = WorkerID(rawValue: Int(truncatingIfNeeded: try reader.word()))
    let (path, offset) = (try reader.text(), try reader.number())
    record = BadRecord(
      path: path, offset: offset, byteCount: 0,
      reason: "it ended its worker with signal \(try reader.number())")
  }

  /// Installs the signal handler that sends the report. Call it on the thread that runs tasks.
  static func install() { _ = cyc_lastwords_install() }

  /// Arms the handler for a map attempt.
  static func begin(
    _ map: MapAttempt, by worker: WorkerID, token: UInt64, to coordinator: SocketAddress,
    _ memory: PairMemory
  ) {
    var name = cyc_shuffle_header()
    name.kind = FrameKind.lastWords.rawValue
    name.job = map.job
    name.map = UInt32(map.map)
    name.attempt = UInt32(map.attempt)
    _ = unsafe cyc_lastwords_begin(
      coordinator.host, coordinator.port, name, token,
      UInt64(truncatingIfNeeded: worker.rawValue), memory.record)
  }

  /// Tells the handler which window of input is being mapped.
  static func look(at position: InputPosition, _ window: UnsafeRawBufferPointer) {
    var path = position.path
    path.withUTF8 { bytes in
      unsafe bytes.withMemoryRebound(to: CChar.self) {
        unsafe cyc_lastwords_look(
          $0.baseAddress, $0.count, UInt64(position.offset),
          window.baseAddress?.assumingMemoryBound(to: UInt8.self))
      }
    }
  }

  /// Disarms the handler.
  static func end() { cyc_lastwords_end() }
}
