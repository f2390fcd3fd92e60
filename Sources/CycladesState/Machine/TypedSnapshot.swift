package import CycladesStateMachine

/// The first part of a typed snapshot. The encoded state follows, cut into further parts.
struct SnapshotHeader {
  var history: StateHistory
  var appVersion: Int
  /// The size of the encoded state.
  var byteCount: UInt64

  /// "CYST".
  private static let marker: UInt32 = 0x5453_5943
  /// Format 2 adds the app version. It is used only above app version 1, because release 0.2.0
  /// reads only format 1.
  private static let formats: ClosedRange<UInt32> = 1...2

  func append(to part: inout Reply) {
    part.append(littleEndian: Self.marker)
    part.append(littleEndian: UInt32(appVersion > 1 ? 2 : 1))
    for number in [history.version, history.digest, history.interval, byteCount] {
      part.append(littleEndian: number)
    }
    if appVersion > 1 { part.append(littleEndian: UInt32(appVersion)) }
  }
}

extension SnapshotHeader {
  init(_ part: RawSpan) throws(StateCodingError) {
    var reader = ByteReader(part)
    guard reader.read() == Self.marker, let format: UInt32 = reader.read() else {
      throw StateCodingError("it is not a snapshot of a ReplicatedState")
    }
    guard Self.formats.contains(format) else {
      throw StateCodingError("it has the format version \(format); upgrade Cyclades")
    }
    guard let version: UInt64 = reader.read(), let digest: UInt64 = reader.read(),
      let interval: UInt64 = reader.read(), let byteCount: UInt64 = reader.read(),
      let appVersion: UInt32 = format == 1 ? 1 : reader.read(), reader.isAtEnd,
      interval.nonzeroBitCount == 1
    else { throw StateCodingError("its header is malformed") }
    history = StateHistory(version: version, digest: digest, interval: interval)
    self.appVersion = Int(appVersion)
    self.byteCount = byteCount
  }
}

/// A copy of a state, which is encoded when the host asks for the first part.
struct TypedSnapshot<State: ReplicatedState>: SnapshotSource {
  /// Dropped once encoded, so that the machine's state is unshared again.
  private var state: State?
  /// `nil` once it is written.
  private var header: SnapshotHeader?
  private var bytes: [UInt8] = []
  private var offset = 0

  init(_ state: State, _ history: StateHistory, appVersion: Int) {
    self.state = state
    header = SnapshotHeader(history: history, appVersion: appVersion, byteCount: 0)
  }

  /// The snapshot of a state that is encoded already.
  init(encoded bytes: [UInt8], _ history: StateHistory, appVersion: Int) {
    self.bytes = bytes
    header = SnapshotHeader(history: history, appVersion: appVersion, byteCount: 0)
  }

  mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    if let state = state.take() {
      do {
        bytes = try State.stateCodec.encode(state)
      } catch {
        // A source cannot fail, and the host would drop the log in favour of an empty snapshot.
        fatalError("\(ReplicationError.unusableState(State.self, error))")
      }
    }
    if var header = header.take() {
      header.byteCount = UInt64(bytes.count)
      header.append(to: &part)
      return true
    }
    guard offset < bytes.count else { return false }
    let end = offset + min(max(1, byteCountTarget), bytes.count - offset)
    part.append(bytes.rawSpan.extracting(offset..<end))
    offset = end
    return true
  }
}

extension ReplicationError {
  static func unusableState(_ type: Any.Type, _ cause: StateCodingError) -> ReplicationError {
    ReplicationError(
      .badConfiguration,
      "the state \(type) cannot be stored in a snapshot: \(cause). Correct its Codable "
        + "conformance or its stateCodec; the log is intact")
  }
}

extension ReplicatedState {
  /// Throws unless a replica can start with this initial state.
  package func checkInitial() throws(ReplicationError) {
    guard (1...Int(Int32.max)).contains(Self.appVersion) else {
      throw ReplicationError(
        .badConfiguration,
        "`\(Self.self).appVersion` is \(Self.appVersion), but must be between 1 and \(Int32.max) "
          + "(not done)")
    }
    try checkSnapshot()
  }

  /// Throws unless a snapshot of this state could be restored, and returns its size.
  @discardableResult
  package func checkSnapshot() throws(ReplicationError) -> Int {
    do {
      let codec = Self.stateCodec
      let bytes = try codec.encode(self)
      guard try codec.encode(codec.decode(bytes)) == bytes else {
        throw StateCodingError(
          "it encodes differently once decoded, for example because a set is encoded item by item")
      }
      return bytes.count
    } catch {
      throw .unusableState(Self.self, StateCodingError(error))
    }
  }
}
