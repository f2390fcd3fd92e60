package import CycladesStateMachine

/// The first part of a typed snapshot. The encoded state and effects follow, cut into further parts.
struct SnapshotHeader {
  var history: StateHistory
  var appVersion: Int
  /// The size of the encoded state.
  var byteCount: UInt64
  var effectsByteCount: UInt64 = 0

  var totalByteCount: UInt64 { byteCount + effectsByteCount }

  /// "CYST".
  private static let marker: UInt32 = 0x5453_5943
  /// Format 2 adds the app version, and 3 the size of the effects. The lowest that suffices is used,
  /// because release 0.2.0 reads only format 1.
  private static let formats: ClosedRange<UInt32> = 1...3

  func append(to part: inout Reply) {
    part.append(littleEndian: Self.marker)
    let format: UInt32 = effectsByteCount > 0 ? 3 : appVersion > 1 ? 2 : 1
    part.append(littleEndian: format)
    for number in [history.version, history.digest, history.interval, byteCount] {
      part.append(littleEndian: number)
    }
    if format >= 2 { part.append(littleEndian: UInt32(appVersion)) }
    if format >= 3 { part.append(littleEndian: effectsByteCount) }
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
      let appVersion: UInt32 = format == 1 ? 1 : reader.read(),
      let effectsByteCount: UInt64 = format < 3 ? 0 : reader.read(), reader.isAtEnd,
      interval.nonzeroBitCount == 1, max(byteCount, effectsByteCount) < 1 << 62
    else { throw StateCodingError("its header is malformed") }
    history = StateHistory(version: version, digest: digest, interval: interval)
    self.appVersion = Int(appVersion)
    self.byteCount = byteCount
    self.effectsByteCount = effectsByteCount
  }
}

/// A copy of a state, which is encoded only when its parts are asked for.
struct TypedSnapshot<State: ReplicatedState>: DetachedSnapshot {
  enum Content {
    case state(State)
    case encoded([UInt8])
  }

  private let content: Content
  private let effects: Effects.Stored?
  private let header: SnapshotHeader
  private let digest: PendingDigest<State>?
  /// For `next`: the parts that are left.
  private var parts: ArraySlice<[UInt8]>?

  /// - Parameter digest: The digest that `history` still lacks.
  init(
    _ content: Content, _ effects: Effects.Stored?, _ history: StateHistory,
    _ digest: PendingDigest<State>?, appVersion: Int
  ) {
    self.content = content
    self.effects = effects
    self.digest = digest
    header = SnapshotHeader(history: history, appVersion: appVersion, byteCount: 0)
  }

  /// Throws before the end if an app's state does not decode, so that the host keeps the log.
  func forEachPart(byteCountTarget: Int, _ body: ([UInt8]) throws -> Void) throws {
    try encode(
      byteCountTarget: byteCountTarget, isChecked: !(State.self is any BuiltInState.Type), body)
  }

  private func encode(byteCountTarget: Int, isChecked: Bool, _ body: ([UInt8]) throws -> Void)
    throws
  {
    var part = Reply()
    let effects = effects?.encoded ?? []
    func flush() throws {
      try body(part.bytes)
      part.removeAll()
    }
    func begin(byteCount: Int) throws {
      var header = header
      header.byteCount = UInt64(byteCount)
      header.effectsByteCount = UInt64(effects.count)
      if let known = try digest?.outcome.get() {
        header.history.record(digest: known.digest, byteCount: known.byteCount)
      }
      header.append(to: &part)
      try flush()
    }
    func append(_ bytes: RawSpan) throws {
      var offset = 0
      while offset < bytes.byteCount {
        let end = offset + min(max(1, byteCountTarget - part.byteCount), bytes.byteCount - offset)
        part.append(bytes.extracting(offset..<end))
        if part.byteCount >= byteCountTarget { try flush() }
        offset = end
      }
    }
    do {
      switch content {
      case .state(let state):
        let codec = State.stateCodec
        // An app's own codec gives all its bytes at once.
        let hasDoubts = try codec.stream(state, begin: begin) { bytes in
          try append(bytes)
          if isChecked, !codec.isIncremental { _ = try codec.decodeFresh(bytes) }
        }
        if isChecked, codec.isIncremental { try codec.checkDecodable(state) }
        if isChecked, hasDoubts { try codec.checkDoubts(in: state) }
      case .encoded(let bytes):
        try begin(byteCount: bytes.count)
        try append(bytes.rawSpan)
      }
      try append(effects.rawSpan)
      if part.byteCount > 0 { try flush() }
    } catch {
      throw ReplicationError.unusableState(State.self, StateCodingError(error))
    }
  }

  mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    if parts == nil {
      var all: [[UInt8]] = []
      // A source cannot fail, and the host would drop the log in favour of an empty snapshot.
      // Simulators and replicas in memory, which come this way, check their states themselves.
      do { try encode(byteCountTarget: byteCountTarget, isChecked: false) { all.append($0) } } catch
      {
        fatalError("\(error)")
      }
      parts = all[...]
    }
    guard let next = parts?.popFirst() else { return false }
    part.append(contentsOf: next)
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
    try Self.checkDeclarations()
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
      let bytes = try codec.encodeFaithfully(self)
      guard try codec.encode(codec.decode(bytes)) == bytes else {
        try codec.checkReadable(bytes.rawSpan)
        throw StateCodingError(
          "it encodes differently once decoded, for example because a set is encoded item by item")
      }
      return bytes.count
    } catch {
      throw .unusableState(Self.self, StateCodingError(error))
    }
  }
}
