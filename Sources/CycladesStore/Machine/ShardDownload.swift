internal import CycladesStateMachine

/// A copy of a shard that another node reads part by part, with read-only queries. It belongs to
/// the replica that answers them, and is not replicated state.
struct ShardDownload {
  /// Chosen by the reader.
  fileprivate let id: Int64
  fileprivate let copy: ShardCopy
  fileprivate var nextPart: Int64 = 0
  /// Whether no part was read since the last `dropIdleDownload`.
  fileprivate var isIdle = false
}

extension PackedCommand {
  static let downloadCode: UInt16 = 511

  /// The query for a part of a shard's snapshot; needs cluster version 3.
  ///
  /// Part 0 takes the snapshot, and has only its head. The others must follow in order. The reply
  /// is a bulk string, null after the last part, or TRYAGAIN if the download has to begin again.
  /// The `end` record is left out.
  ///
  /// - Parameter part: `nil` cancels the download.
  package static func download(_ id: Int64, part: Int?) -> [UInt8] {
    pack(code: downloadCode, [String(id), String(part ?? -1)].map { Array($0.utf8) }, .v2)
  }
}

extension StoreShard {
  private static let downloadPartBytes = 256 << 10

  func appendDownloadPart(_ query: Arguments, _ reply: inout Reply) {
    guard query.count == 2, let id = query.integer(0), let number = query.integer(1) else {
      return reply.appendError("ERR malformed command")
    }
    if number == 0 {
      guard let copy = copy() else {
        return reply.appendError("TRYAGAIN another snapshot of the shard is being read")
      }
      download = ShardDownload(id: id, copy: copy)
    }
    guard var current = download, current.id == id else {
      return reply.appendError("TRYAGAIN the shard's leader has changed")
    }
    download = nil
    guard current.nextPart == number else { return reply.appendError("TRYAGAIN out of order") }
    var part = Reply()
    let byteCount = number == 0 ? 0 : Self.downloadPartBytes
    guard current.copy.next(into: &part, byteCountTarget: byteCount) else {
      if current.copy.isWhole { return reply.appendNull(.v2) }
      return reply.appendError("TRYAGAIN log compaction interrupted the copy")
    }
    reply.appendBulk(current.copy.isWhole ? part.bytes.dropLast() : part.bytes)
    (current.nextPart, current.isIdle) = (number + 1, false)
    download = current
  }

  /// Identifies the download in progress, which a change of the leader would interrupt.
  package var downloadID: Int64? { download?.id }

  /// Ends the download, whose snapshot keeps this shard alive.
  package func dropDownload() { download = nil }

  /// Ends a download that has made no progress since the previous call: its reader is gone.
  package func dropIdleDownload() {
    if download?.isIdle == true { download = nil } else { download?.isIdle = true }
  }
}
