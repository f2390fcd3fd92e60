package import CycladesState

/// How many commands a shard has applied since its archiving began.
package struct ArchivePosition: Codable, Sendable {
  /// Changes when the count begins again, as after a recovery.
  let history: UInt64
  let count: UInt64

  package init(history: UInt64, count: UInt64) {
    self.history = history
    self.count = count
  }
}

/// Consecutive commands of a shard. Each is its 64-bit log time, a 32-bit size and its bytes.
package struct ArchivedCommands: Codable, Sendable {
  /// The counts before the first and after the last.
  package let after: UInt64
  package private(set) var through: UInt64
  package private(set) var bytes: [UInt8]

  package init(after: UInt64, through: UInt64? = nil, bytes: [UInt8] = []) {
    self.after = after
    self.through = through ?? after
    self.bytes = bytes
  }

  package static func append(
    at time: UInt64, to output: inout Reply, _ command: (inout Reply) -> Void
  ) {
    output.append(littleEndian: time)
    let start = output.beginSized()
    command(&output)
    output.endSized(at: start)
  }

  /// Adds those of `later` that follow these. It must leave no gap.
  package mutating func append(_ later: ArchivedCommands) {
    precondition(later.after <= through, "archived commands are consecutive")
    guard later.through > through else { return }
    var input = ByteReader(later.bytes.rawSpan)
    for _ in later.after..<through {
      _ = input.read(UInt64.self)
      _ = input.readSpan(byteCount: Int(input.read(UInt32.self) ?? 0))
    }
    bytes += later.bytes[input.offset...]
    through = later.through
  }

  /// Passes each with the count after it.
  func forEach(_ body: (_ count: UInt64, _ time: UInt64, RawSpan) throws -> Void) rethrows {
    var (input, count) = (ByteReader(bytes.rawSpan), after)
    while let time = input.read(UInt64.self), let size = input.read(UInt32.self),
      let command = input.readSpan(byteCount: Int(size))
    {
      count += 1
      try body(count, time, command)
    }
  }
}

/// A shard that can be archived.
package protocol ArchiveSource: Sendable {
  /// `nil` if no archiver has had its lease.
  var archivePosition: ArchivePosition? { get }

  /// About `byteCountTarget` bytes of commands, or all; `nil` if this replica no longer has them.
  func commands(after count: UInt64, byteCountTarget: Int) -> ArchivedCommands?
  /// Passes what its snapshot leaves out. It blocks.
  func exportRuns(_ body: ([UInt8]) throws -> Void) throws
}

/// The first byte of each part of a shard's base. The snapshot comes first.
enum BasePart: UInt8 { case snapshot, runs }
