import CycladesTransport
import Glibc

/// The blocking file system calls of all modules. Everything on the commit path goes through the reactor instead.
package enum Files {
  /// One line for an `errno`, with the call and the path it failed on.
  static func failure(_ what: String, _ path: String, _ code: Int32 = errno) -> ReplicationError {
    let reason = systemErrorText(code)
    return ReplicationError(.ioFailed, "cannot \(what) \(path): \(reason)")
  }

  /// The failure of a start on sectors that the disk does not return, and that no parity or copy
  /// restores. The fault may pass, so their content is not given up.
  static func unreadable(_ path: String) -> ReplicationError {
    ReplicationError(
      .ioFailed,
      failure("read", path, EIO).message + " (nothing was discarded). Start again once the disk "
        + "works. If the sectors are lost, start with an empty folder to resync from other replicas, "
        + "or else with a copy of the folder that has zeros in their place, as ddrescue makes")
  }

  /// Whether a ``failure(_:_:_:)`` has one of these `errno` values.
  package static func isCaused(_ error: ReplicationError, by codes: Int32...) -> Bool {
    codes.contains { error.message.hasSuffix(systemErrorText($0)) }
  }

  /// Whether it says that the disk or a quota is full.
  package static func isOutOfSpace(_ error: ReplicationError) -> Bool {
    isCaused(error, by: ENOSPC, EDQUOT)
  }

  /// Whether it says that the process or the system is out of descriptors or memory.
  static func isOutOfResources(_ error: ReplicationError) -> Bool {
    isCaused(error, by: EMFILE, ENFILE, ENOMEM)
  }

  /// The result of a call on a path; `nil` if the path does not exist. Any other failure throws,
  /// because it says nothing about what is there.
  package static func ifPresent<Value>(_ call: @autoclosure () throws(ReplicationError) -> Value)
    throws(ReplicationError) -> Value?
  {
    do { return try call() } catch {
      guard isCaused(error, by: ENOENT, ENOTDIR) else { throw error }
      return nil
    }
  }

  package static func open(_ path: String, _ flags: Int32) throws(ReplicationError) -> Int32 {
    let descriptor = unsafe Glibc.open(path, flags | O_CLOEXEC, 0o600)
    if descriptor < 0 { throw failure("open", path) }
    return descriptor
  }

  /// Opens a file for direct I/O, which writes whole sectors from aligned memory.
  ///
  /// `nil` if the file system does not support it.
  static func openDirect(_ path: String) -> Int32? {
    let descriptor = unsafe Glibc.open(path, O_WRONLY | __O_DIRECT | O_CLOEXEC)
    return descriptor < 0 ? nil : descriptor
  }

  package static func close(_ descriptor: Int32) { _ = Glibc.close(descriptor) }

  static func size(_ descriptor: Int32, _ path: String) throws(ReplicationError) -> Int {
    var status = stat()
    if unsafe fstat(descriptor, &status) != 0 { throw failure("stat", path) }
    return Int(status.st_size)
  }

  /// The size of a file that may be gone; 0 then.
  package static func size(of path: String) throws(ReplicationError) -> Int {
    Int(try ifPresent(status(of: path))?.st_size ?? 0)
  }

  static func exists(_ path: String) throws(ReplicationError) -> Bool {
    try ifPresent(status(of: path)) != nil
  }

  /// The device and inode of a folder, following symbolic links; `nil` if `path` is not a folder.
  package static func identity(ofFolder path: String) throws(ReplicationError) -> [UInt64]? {
    guard let status = try ifPresent(status(of: path)), status.st_mode & S_IFMT == S_IFDIR else {
      return nil
    }
    return [UInt64(status.st_dev), UInt64(status.st_ino)]
  }

  private static func status(of path: String) throws(ReplicationError) -> stat {
    var status = stat()
    if unsafe stat(path, &status) != 0 { throw failure("stat", path) }
    return status
  }

  /// The free and total bytes of a folder's file system; `nil` if they are unavailable.
  package static func space(in folder: String) -> (free: Int, total: Int)? {
    var disk = statvfs()
    guard unsafe statvfs(folder, &disk) == 0 else { return nil }
    let block = Int(disk.f_frsize)
    return (Int(disk.f_bavail) * block, Int(disk.f_blocks) * block)
  }

  /// The folder that `mkfs` creates at the root of a volume. It does not make a folder non-empty.
  package static let lostAndFound = "lost+found"

  /// Creates a folder and its missing parents durably, by default for this user alone.
  package static func makeFolder(_ path: String, mode: UInt32 = 0o700) throws(ReplicationError) {
    var code = unsafe mkdir(path, mode) == 0 ? 0 : errno
    if code == ENOENT, let cut = path.lastIndex(of: "/"), cut != path.startIndex {
      try makeFolder(String(path[..<cut]), mode: mode)
      code = unsafe mkdir(path, mode) == 0 ? 0 : errno
    }
    if code == 0 { return try syncParent(of: path) }
    guard code == EEXIST else { throw failure("create folder", path, code) }
    // An empty folder may be just as new. Its parent need not be ours to sync, as above a mount
    // point.
    if (try? names(in: path))?.isEmpty != false { try? syncParent(of: path) }
  }

  /// Makes a new folder's name durable. An fsync of the folder itself does not guarantee that.
  package static func syncParent(of path: String) throws(ReplicationError) {
    let parent = path + "/.."
    // A parent without read permission cannot be opened; syncing the folder is the closest there
    // is.
    let isDenied = unsafe access(parent, R_OK) != 0 && errno == EACCES
    try syncFolder(isDenied ? path : parent)
  }

  /// The names in a folder, sorted, without `.`, `..` and `lost+found`.
  package static func names(in path: String) throws(ReplicationError) -> [String] {
    guard let names = entries(in: path) else { throw failure("list folder", path) }
    return names.filter { $0 != lostAndFound }
  }

  /// The names in a folder in byte order, without `.` and `..`; `nil` with `errno`.
  package static func entries(in path: String) -> [String]? {
    guard let folder = unsafe opendir(path) else { return nil }
    defer { _ = unsafe closedir(folder) }
    var names: [String] = []
    while true {
      // Only `errno` distinguishes the end of the folder from an error.
      errno = 0
      guard let entry = unsafe readdir(folder) else { break }
      let name = unsafe withUnsafePointer(to: &entry.pointee.d_name) { pointer in
        unsafe pointer.withMemoryRebound(to: CChar.self, capacity: 256) {
          unsafe String(cString: $0)
        }
      }
      if name != "." && name != ".." { names.append(name) }
    }
    guard errno == 0 else { return nil }
    return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
  }

  package static func remove(_ path: String) throws(ReplicationError) {
    if unsafe unlink(path) != 0 { throw failure("remove", path) }
  }

  /// Removes a possibly large file without waiting for the file system to free its blocks.
  static func removeSoon(_ path: String) throws(ReplicationError) {
    let descriptor = try open(path, O_RDONLY)
    defer { release(descriptor) }
    try remove(path)
  }

  /// Closes a file that may be unlinked. That frees its blocks, which took 0.2 s for 366 MB, so a
  /// large one is closed on another thread.
  package static func release(_ descriptor: Int32) {
    var status = stat()
    let isLarge =
      unsafe fstat(descriptor, &status) == 0 && status.st_nlink == 0
      && status.st_size >= largeFileBytes
    if isLarge, startThread(name: "files", { close(descriptor) }) { return }
    close(descriptor)
  }

  /// Smaller ones are freed within a millisecond or two.
  private static let largeFileBytes = 4 << 20

  package static func rename(_ path: String, to newPath: String) throws(ReplicationError) {
    if unsafe Glibc.rename(path, newPath) != 0 { throw failure("rename", path) }
  }

  /// Makes the folder's entries durable.
  package static func syncFolder(_ path: String) throws(ReplicationError) {
    let descriptor = try open(path, O_RDONLY | O_DIRECTORY)
    defer { close(descriptor) }
    if fsync(descriptor) != 0 { throw failure("sync folder", path) }
  }

  /// Locks the folder's lock file until the descriptor is closed; throws `folderBusy` if it is
  /// held.
  static func lock(_ path: String) throws(ReplicationError) -> Int32 {
    let descriptor = try open(path, O_RDWR | O_CREAT)
    if flock(descriptor, LOCK_EX | LOCK_NB) != 0 {
      close(descriptor)
      throw ReplicationError(
        .folderBusy,
        "the data folder is locked by another process, or by another replica in this one "
          + "(\(path)): stop that one or choose another folder")
    }
    return descriptor
  }

  /// Reads `count` bytes at `offset`, fewer only at the end of the file.
  package static func read(
    _ descriptor: Int32, _ path: String, at offset: Int, count: Int
  ) throws(ReplicationError) -> [UInt8] {
    try read(descriptor, path, at: offset, count: count, lostPagesMax: 0).bytes
  }

  /// Like `read`, but with zeros for the pages that the disk does not return. Only for bytes whose
  /// checksums detect that, and which parity or a copy can restore.
  static func salvage(
    _ descriptor: Int32, _ path: String, at offset: Int, count: Int
  ) throws(ReplicationError) -> [UInt8] {
    try read(descriptor, path, at: offset, count: count, lostPagesMax: .max).bytes
  }

  /// Salvages at most `lostPagesMax` pages, and throws at the next.
  static func read(
    _ descriptor: Int32, _ path: String, at offset: Int, count: Int, lostPagesMax: Int
  ) throws(ReplicationError) -> (bytes: [UInt8], isWhole: Bool) {
    var failed: Int32 = 0
    var allowance = lostPagesMax
    let bytes = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
      filled = unsafe readFully(
        descriptor, UnsafeMutableRawBufferPointer(buffer), at: offset, lostPagesLeft: &allowance,
        failed: &failed)
    }
    if failed != 0 { throw failure("read", path, failed) }
    return (bytes, allowance == lostPagesMax)
  }

  /// Throws `unreadable` unless the disk returns every page of a file.
  static func requireReadable(_ path: String) throws(ReplicationError) {
    let descriptor = try open(path, O_RDONLY)
    defer { close(descriptor) }
    for start in stride(from: 0, to: try size(descriptor, path), by: chunkBytes) {
      do { _ = try read(descriptor, path, at: start, count: chunkBytes) } catch {
        throw isCaused(error, by: EIO) ? unreadable(path) : error
      }
    }
  }

  private static let chunkBytes = 1 << 20

  /// Overwrites bytes of a file; durable after a `sync`.
  package static func write(
    _ bytes: [UInt8], to descriptor: Int32, _ path: String, at offset: Int
  ) throws(ReplicationError) {
    let wrote = unsafe pwrite(descriptor, bytes, bytes.count, off_t(offset))
    if wrote != bytes.count { throw failure("write", path, wrote < 0 ? errno : ENOSPC) }
  }

  /// Restores bytes of a file; durable after a `sync`.
  ///
  /// Writes whole pages, because the kernel cannot change part of an unreadable one, and only those
  /// that differ, because a power cut during the repair must not cost the intact ones as well.
  static func repair(
    _ descriptor: Int32, _ path: String, with bytes: [UInt8], at offset: Int
  ) throws(ReplicationError) {
    let end = offset + bytes.count
    for start in stride(from: offset - offset % pageBytes, to: end, by: pageBytes) {
      let (stored, isWhole) = try read(
        descriptor, path, at: start, count: pageBytes, lostPagesMax: 1)
      let (from, to) = (max(start, offset), min(start + pageBytes, end))
      // A full disk may have truncated the file within the restored range.
      var page = stored + [UInt8](repeating: 0, count: max(0, to - start - stored.count))
      page.replaceSubrange(from - start..<to - start, with: bytes[from - offset..<to - offset])
      let order = unsafe memcmp(page, stored, stored.count)
      if order != 0 || page.count > stored.count || !isWhole {
        try write(page, to: descriptor, path, at: start)
      }
    }
  }

  static func truncate(_ descriptor: Int32, _ path: String, to size: Int) throws(ReplicationError) {
    if ftruncate(descriptor, off_t(size)) != 0 { throw failure("truncate", path) }
  }

  /// Advises the kernel to evict a file, or a range of it, from the page cache.
  static func evictPages(_ descriptor: Int32, in range: Range<Int> = 0..<0) {
    _ = posix_fadvise(descriptor, off_t(range.lowerBound), off_t(range.count), POSIX_FADV_DONTNEED)
  }

  /// Advises the kernel not to read ahead: megabytes of readahead would delay concurrent fsyncs.
  static func disableReadahead(_ descriptor: Int32) {
    _ = posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM)
  }

  /// Advises the kernel to prefetch a range of a file, without waiting for it.
  static func prefetchPages(_ descriptor: Int32, in range: Range<Int>) {
    // One call prefetches only the start of its range: 4 MiB on one machine, and on a disk with
    // small requests only the readahead size, 128 KiB by default.
    let piece = 128 << 10
    for start in stride(from: range.lowerBound, to: range.upperBound, by: piece) {
      let count = min(piece, range.upperBound - start)
      _ = posix_fadvise(descriptor, off_t(start), off_t(count), POSIX_FADV_WILLNEED)
    }
  }

  /// Makes what was written to a file durable.
  package static func sync(_ descriptor: Int32, _ path: String) throws(ReplicationError) {
    if fdatasync(descriptor) != 0 { throw failure("sync", path) }
  }

  /// Fills `target` from `offset`; returns the bytes read, short at the end of the file or on an
  /// error, which is left in `failed`.
  ///
  /// While `lostPagesLeft` lasts, a page that fails twice is filled with zeros.
  static func readFully(
    _ descriptor: Int32, _ target: UnsafeMutableRawBufferPointer, at offset: Int,
    lostPagesLeft: inout Int, failed: inout Int32
  ) -> Int {
    var done = 0
    var retriedAt = -1
    while done < target.count {
      let got = unsafe pread(
        descriptor, target.baseAddress! + done, target.count - done, off_t(offset + done))
      if got < 0 && errno == EINTR { continue }
      if got < 0 && errno == EIO && lostPagesLeft > 0 {
        if exchange(&retriedAt, with: done) != done { continue }
        lostPagesLeft -= 1
        let rest = min(target.count - done, pageBytes - (offset + done) % pageBytes)
        unsafe memset(target.baseAddress! + done, 0, rest)
        done += rest
        continue
      }
      if got < 0 { failed = errno }
      if got <= 0 { break }
      done += got
    }
    return done
  }

  /// The unit in which the kernel reads, in bytes.
  private static let pageBytes = Int(getpagesize())

  /// Replaces a file's content durably: a reader after a power cut sees the old or the new content.
  package static func replace(_ path: String, in folder: String, with content: [UInt8])
    throws(ReplicationError)
  {
    try replace(path, in: folder) { file, name throws(ReplicationError) in
      try write(content, to: file, name, at: 0)
    }
  }

  /// Gives a file that never changes a second name. A file system without hard links gets a copy.
  static func link(_ path: String, to newPath: String, in folder: String) throws(ReplicationError) {
    try ifPresent(remove(newPath))
    if unsafe Glibc.link(path, newPath) == 0 { return }
    try replace(newPath, in: folder, withStartOf: path, byteCount: size(of: path), tail: [])
  }

  /// Replaces a file with a copy of its first `offset` bytes followed by `tail`, like `replace`:
  /// for when a change in place would rewrite a physical sector of the bytes that stay.
  static func replaceTail(
    of path: String, in folder: String, from offset: Int, with tail: [UInt8]
  ) throws(ReplicationError) {
    try replace(path, in: folder, withStartOf: path, byteCount: offset, tail: tail)
  }

  private static func replace(
    _ path: String, in folder: String, withStartOf sourcePath: String, byteCount offset: Int,
    tail: [UInt8]
  ) throws(ReplicationError) {
    let source = try open(sourcePath, O_RDONLY)
    defer { close(source) }
    try replace(path, in: folder) { file, name throws(ReplicationError) in
      for start in stride(from: 0, to: offset, by: chunkBytes) {
        let chunk = try read(source, sourcePath, at: start, count: min(chunkBytes, offset - start))
        try write(chunk, to: file, name, at: start)
      }
      try write(tail, to: file, name, at: offset)
    }
  }

  private static func replace(
    _ path: String, in folder: String, _ fill: (Int32, String) throws(ReplicationError) -> Void
  ) throws(ReplicationError) {
    let temporary = path + ".new"
    let descriptor = try open(temporary, O_WRONLY | O_CREAT | O_TRUNC)
    defer { close(descriptor) }
    do throws(ReplicationError) {
      try fill(descriptor, temporary)
      if fsync(descriptor) != 0 { throw failure("sync", temporary) }
    } catch {
      try? remove(temporary)
      throw error
    }
    try rename(temporary, to: path)
    try syncFolder(folder)
  }
}
