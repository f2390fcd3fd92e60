#if Archives
  internal import CCycladesArchive
  import Glibc

  /// Reads one layer of zip, tar or xz with libarchive. As a stream it is the current
  /// entry.
  @safe final class ArchiveReader: InputStream {
    private let raw: OpaquePointer
    private let format: FileKind.ArchiveFormat
    private let source: any InputStream
    private let byteCount: Int
    private let name: String
    private let buffer = UnsafeMutableRawPointer.allocate(byteCount: 64 << 10, alignment: 16)
    private var offset = 0
    /// The source's error, which cannot be thrown through libarchive.
    private var failure: (any Error)?

    /// Only zip uses `byteCount`, and reads its source out of order.
    init(_ format: FileKind.ArchiveFormat, _ source: any InputStream, byteCount: Int, name: String)
      throws
    {
      guard unsafe cyc_archive_library() != nil else {
        throw MapReduceError(
          .input, "cannot read input '\(name)' without \(CYC_ARCHIVE_LIBRARY); install libarchive13"
        )
      }
      guard let raw = unsafe cyc_archive_read_new() else { throw outOfMemory(4096) }
      unsafe self.raw = raw
      self.format = format
      self.source = source
      self.byteCount = byteCount
      self.name = name
      switch format {
      case .zip:
        unsafe cyc_archive_read_support_format_zip_seekable(raw)
        unsafe cyc_archive_read_set_seek_callback(raw) { _, context, distance, origin in
          unsafe ArchiveReader.reader(context).seek(Int(distance), from: origin)
        }
      case .tar:
        unsafe cyc_archive_read_support_format_tar(raw)
        // This reads to the end, and so to the checksum of any compression around it.
        unsafe cyc_archive_read_set_options(raw, "tar:read_concatenated_archives")
      case .xz: unsafe cyc_archive_read_support_filter_xz(raw)
      }
      if !hasNames {
        unsafe cyc_archive_read_support_format_raw(raw)
        unsafe cyc_archive_read_support_format_empty(raw)
      }
      unsafe cyc_archive_read_set_read_callback(raw) { _, context, start in
        let reader = unsafe ArchiveReader.reader(context)
        unsafe start?.pointee = UnsafeRawPointer(reader.buffer)
        return reader.fill()
      }
      unsafe cyc_archive_read_set_callback_data(raw, Unmanaged.passUnretained(self).toOpaque())
      // Without a filter, the raw format would pass a damaged header through.
      guard unsafe cyc_archive_read_open1(raw) == ARCHIVE_OK,
        unsafe hasNames || cyc_archive_filter_count(raw) > 1
      else { throw error }
    }

    deinit {
      unsafe cyc_archive_read_free(raw)
      unsafe buffer.deallocate()
    }

    private var hasNames: Bool { format == .zip || format == .tar }

    private static func reader(_ context: UnsafeMutableRawPointer?) -> ArchiveReader {
      unsafe Unmanaged.fromOpaque(context.unsafelyUnwrapped).takeUnretainedValue()
    }

    private func fill() -> Int {
      do {
        let count = try unsafe source.read(into: buffer, count: 64 << 10, at: offset)
        offset += count
        return count
      } catch {
        failure = error
        return -1
      }
    }

    private func seek(_ distance: Int, from origin: Int32) -> Int64 {
      let base = origin == SEEK_SET ? 0 : origin == SEEK_CUR ? offset : byteCount
      offset = min(max(0, base &+ distance), byteCount)
      return Int64(offset)
    }

    private var error: any Error {
      let reason = unsafe cyc_archive_error_string(raw).map { unsafe String(cString: $0) }
      return failure
        ?? MapReduceError(
          .input,
          "input '\(name)' is a corrupt, truncated or unsupported \(format) file: "
            + (reason?.trimmed ?? "invalid header"))
    }

    /// Moves to the next regular file and returns its name, which is empty for a compressed stream.
    func nextEntry() throws -> String? {
      while true {
        var entry: OpaquePointer?
        let result = unsafe cyc_archive_next(raw, &entry)
        if let failure { throw failure }
        if result == ARCHIVE_EOF { return nil }
        guard result == ARCHIVE_OK || result == ARCHIVE_WARN else { throw error }
        guard hasNames else { return "" }
        let path =
          unsafe cyc_archive_entry_pathname(entry).map { unsafe String(cString: $0) } ?? "?"
        let isLink = unsafe cyc_archive_entry_hardlink(entry) != nil
        guard !isLink, unsafe cyc_archive_entry_is_encrypted(entry) == 0 else {
          throw MapReduceError(
            .input,
            "'\(path)' in input '\(name)' is \(isLink ? "a hard link" : "encrypted"); unpack the "
              + "archive first")
        }
        if unsafe cyc_archive_entry_filetype(entry) == S_IFREG { return path }
      }
    }

    func read(into start: UnsafeMutableRawPointer, count: Int, at _: Int) throws -> Int {
      let found = unsafe cyc_archive_read_data(raw, start, count)
      guard found >= 0, failure == nil else { throw error }
      return found
    }

    func finish() {}
  }
#else
  /// Refuses every archive, in a build without libarchive.
  final class ArchiveReader: InputStream {
    init(_ format: FileKind.ArchiveFormat, _: any InputStream, byteCount: Int, name: String) throws
    {
      throw MapReduceError(
        .input,
        "input '\(name)' is a \(format) file; unpack it, or rebuild this program with the Archives "
          + "trait")
    }

    func nextEntry() throws -> String? { nil }
    func read(into _: UnsafeMutableRawPointer, count: Int, at _: Int) -> Int { 0 }
    func finish() {}
  }
#endif
