import CycladesReplication
import Glibc

/// Thrown when input has not arrived yet. No state has changed, and the caller retries later.
struct InputNotReady: Error {}

/// A provider of input files.
protocol FileSource: AnyObject {
  /// Opens the file of a segment, without decompressing it.
  func open(_ segment: InputSegment) throws -> any InputStream
}

/// Files and S3 objects that this process opens itself.
final class LocalFiles: FileSource {
  private var client: S3Client?

  func open(_ segment: InputSegment) throws -> any InputStream {
    guard let object = S3Path(segment.path) else { return try PlainStream(segment) }
    let client = try client ?? S3Client()
    self.client = client
    return S3Stream(object, segment, client)
  }
}

/// The bytes of an input file, raw or decompressed.
protocol InputStream: AnyObject {
  /// Reads up to `count` bytes at `offset`, and returns 0 only at the end. A decompressing stream
  /// must be read sequentially. May throw `InputNotReady`.
  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int

  /// Called after the last read. Throws if the file was rewritten meanwhile.
  func finish() throws
}

/// A stream whose bytes arrive through the event loop, so that a read may throw `InputNotReady`.
protocol SuspendingStream: InputStream {}

/// A file read by `pread`.
final class PlainStream: InputStream {
  private let segment: InputSegment
  private let file: Int32

  init(_ segment: InputSegment) throws {
    self.segment = segment
    file = try Files.openInput(segment.path, segment.identity)
  }

  /// Takes ownership of an open file descriptor.
  init(_ segment: InputSegment, file: Int32) {
    self.segment = segment
    self.file = file
  }

  deinit { close(file) }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    while true {
      let result = unsafe pread(file, start, count, off_t(offset))
      if result >= 0 { return result }
      guard errno == EINTR else { throw Files.failed(.input, "read input", segment.path) }
    }
  }

  func finish() throws { try Files.checkInput(file, segment.path, segment.identity) }
}
