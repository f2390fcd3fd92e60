internal import CycladesReplication
internal import CCycladesShuffle
internal import CycladesTransport

/// The message by which a crashing worker tells its coordinator which record it was mapping.
struct CrashReport {
  /// The job's secret token.
  let token: UInt64
  let worker: WorkerID
  /// The record. Its length is unknown and given as 0.
  let record: BadRecord

  init(_ payload: [UInt8]) throws {
    var reader = ByteReader(payload.rawSpan)
    token = try reader.readUInt64()
    worker = WorkerID(rawValue: Int(truncatingIfNeeded: try reader.readUInt64()))
    let (path, offset) = (try reader.readString(), try reader.readCount())
    record = BadRecord(
      path: path, offset: offset, byteCount: 0,
      reason: "the record crashed its worker with signal \(try reader.readCount())")
  }

  /// Installs the signal handler that sends the report. Call it on the thread that runs tasks.
  static func install() { _ = cyc_crash_report_install() }

  /// Arms the handler for a map attempt.
  static func begin(
    _ map: MapAttempt, by worker: WorkerID, token: UInt64, to coordinator: SocketAddress,
    _ memory: PairMemory
  ) {
    var name = cyc_shuffle_header()
    name.kind = FrameKind.crashReport.rawValue
    name.job = map.job
    name.map = UInt32(map.map)
    name.attempt = UInt32(map.attempt)
    _ = unsafe cyc_crash_report_begin(
      coordinator.host, coordinator.port, name, token,
      UInt64(truncatingIfNeeded: worker.rawValue), memory.record)
  }

  /// Tells the handler which window of input is being mapped.
  static func setWindow(at position: InputPosition, _ window: UnsafeRawBufferPointer) {
    var path = position.path
    path.withUTF8 { bytes in
      unsafe bytes.withMemoryRebound(to: CChar.self) {
        unsafe cyc_crash_report_set_window(
          $0.baseAddress, $0.count, UInt64(position.offset),
          window.baseAddress?.assumingMemoryBound(to: UInt8.self))
      }
    }
  }

  /// Disarms the handler.
  static func end() { cyc_crash_report_end() }
}
