import CycladesTransport
import Glibc

/// A run that cannot be read. It never stands for a missing row.
package struct RunError: Error, CustomStringConvertible {
  package let description: String
  /// Whether the repair has failed, so that waiting is of no use.
  package let isPermanent: Bool
}

/// Sorted, immutable rows: in memory after their seal, and then in a file. Any thread may read them.
///
/// The file is deleted only when nothing refers to the run, so a reference pins it.
final class Run: Sendable {
  enum Health {
    case intact
    /// A read has failed, and the host is repairing the file.
    case damaged
    /// Neither its parity nor a peer has helped so far.
    case lost
  }

  private struct State {
    var index: RunIndex?
    var image: [UInt8]?
    var path: String?
    var health = Health.intact
  }

  let info: RunInfo
  private let state: Lock<State>

  init(_ info: RunInfo, index: RunIndex? = nil, image: [UInt8]? = nil) {
    self.info = info
    state = Lock(State(index: index, image: image))
  }

  /// The whole run, until it is written.
  var image: [UInt8]? { state.withLock { $0.image } }
  /// `nil` until the run is durable.
  var path: String? { state.withLock { $0.path } }

  var health: Health {
    get { state.withLock { $0.health } }
    set { state.withLock { $0.health = newValue } }
  }

  /// Replaces the image in memory with its durable file. Without an index, the run is damaged.
  func attach(to path: String, index: RunIndex? = nil) {
    state.withLock {
      $0.path = path
      $0.image = nil
      $0.index = index ?? $0.index
      $0.health = $0.index == nil ? .damaged : .intact
    }
  }

  func index() throws(RunError) -> RunIndex {
    guard let index = state.withLock({ $0.index }) else {
      throw fail("it is missing, or has no valid index")
    }
    return index
  }

  /// Has the host check and repair the file.
  @discardableResult func fail(_ reason: String) -> RunError {
    state.withLock {
      if $0.health == .intact { $0.health = .damaged }
      return RunError(
        description: "the run \($0.path ?? "in memory") is damaged: \(reason)",
        isPermanent: $0.health == .lost)
    }
  }

  /// A lack of descriptors says nothing about the file, and the read is tried again.
  @discardableResult func fail(_ error: ReplicationError) -> RunError {
    Files.isOutOfResources(error)
      ? RunError(description: error.message, isPermanent: false) : fail(error.message)
  }

  /// Passes a range of the run. It blocks, unless the run is in memory.
  func read<Value>(_ range: Range<Int>, _ body: (RawSpan) throws -> Value) throws -> Value {
    if let image { return try body(image.rawSpan.extracting(range)) }
    let bytes: [UInt8]
    do { bytes = try Self.readFile(path ?? "", range) } catch { throw fail(error) }
    return try RunFormat.withoutHeaders(bytes.rawSpan, of: range, body)
  }

  /// Blocks. `nil` if the file is missing or its index is damaged.
  static func readIndex(of info: RunInfo, at path: String) -> RunIndex? {
    let range = info.indexOffset..<info.byteCount
    guard let bytes = try? readFile(path, range) else { return nil }
    return RunFormat.withoutHeaders(bytes.rawSpan, of: range) { RunIndex($0, of: info) }
  }

  // Files are opened for each read, because a node has more runs than the usual limit of descriptors.
  private static func readFile(_ path: String, _ range: Range<Int>) throws(ReplicationError)
    -> [UInt8]
  {
    let descriptor = try Files.open(path, O_RDONLY)
    defer { Files.close(descriptor) }
    let part = RunFormat.fileRange(of: range)
    let bytes = try Files.read(descriptor, path, at: part.lowerBound, count: part.count)
    guard bytes.count == part.count else { throw ReplicationError(.ioFailed, "it is truncated") }
    return bytes
  }
}
