package import CycladesStateMachine

/// The first part of a typed snapshot. The encoded state follows, cut into further parts.
struct SnapshotHeader {
  var history: StateHistory
  /// The size of the encoded state.
  var byteCount: UInt64

  /// "CYST".
  private static let marker: UInt32 = 0x5453_5943
  private static let version: UInt32 = 1

  func append(to part: inout Reply) {
    part.append(littleEndian: Self.marker)
    part.append(littleEndian: Self.version)
    for number in [history.version, history.digest, history.interval, byteCount] {
      part.append(littleEndian: number)
    }
  }
}

extension SnapshotHeader {
  init(_ part: RawSpan) throws(StateCodingError) {
    var reader = ByteReader(part)
    guard reader.read() == Self.marker, let format: UInt32 = reader.read() else {
      throw StateCodingError("it is not a snapshot of a ReplicatedState")
    }
    guard format == Self.version else {
      throw StateCodingError("it has the format version \(format); upgrade Cyclades")
    }
    guard let version: UInt64 = reader.read(), let digest: UInt64 = reader.read(),
      let interval: UInt64 = reader.read(), let byteCount: UInt64 = reader.read(),
      reader.isAtEnd, interval.nonzeroBitCount == 1
    else { throw StateCodingError("its header is malformed") }
    history = StateHistory(version: version, digest: digest, interval: interval)
    self.byteCount = byteCount
  }
}

/// A copy of a state, which is encoded when the host asks for the first part.
struct TypedSnapshot<State: ReplicatedState>: SnapshotSource {
  /// Dropped once encoded, so that the machine's state is unshared again.
  private var state: State?
  private let history: StateHistory
  private var bytes: [UInt8] = []
  private var offset = 0

  init(_ state: State, _ history: StateHistory) {
    self.state = state
    self.history = history
  }

  mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    if let state = state.take() {
      do {
        bytes = try State.stateCodec.encode(state)
      } catch {
        // A source cannot fail, and the host would drop the log in favour of an empty snapshot.
        fatalError("\(ReplicationError.unusableState(State.self, error))")
      }
      SnapshotHeader(history: history, byteCount: UInt64(bytes.count)).append(to: &part)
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
