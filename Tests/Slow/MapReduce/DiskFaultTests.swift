import CycladesReplication
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// Spill files on disks that do what disks do. A library that is loaded before all others stands between
/// the program, its workers included, and the system.
@Suite(
  "Disks that fail while spilling", .timeLimit(.minutes(5)), .serialized,
  // A sanitizer has to be the first library itself.
  .disabled(if: isSanitized))
struct DiskFaultTests {
  /// FAULT=short: calls on spill files are interrupted, or do a part of what is asked.
  /// FAULT=write, FAULT=read: such calls fail from the fourth on.
  private static let library = """
    #define _GNU_SOURCE
    #include <errno.h>
    #include <stdio.h>
    #include <stdlib.h>
    #include <string.h>
    #include <sys/syscall.h>
    #include <unistd.h>

    static int is_refused(const char *call, int file, size_t *count) {
      static _Atomic unsigned calls;
      char link[40], path[4096] = {0};
      snprintf(link, sizeof link, "/proc/self/fd/%d", file);
      if (readlink(link, path, sizeof path - 1) < 0 || !strstr(path, "/.spill-")) return 0;
      const char *fault = getenv("FAULT");
      if (strcmp(fault, "short") == 0) {
        if (*count > 5000) *count = 5000;
        errno = EINTR;
        return ++calls % 3 == 0;
      }
      errno = EIO;
      return strcmp(fault, call) == 0 && ++calls > 3;
    }

    ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
      return is_refused("write", file, &count) ? -1 : syscall(SYS_pwrite64, file, bytes, count, offset);
    }

    ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
      return is_refused("read", file, &count) ? -1 : syscall(SYS_pread64, file, bytes, count, offset);
    }

    """

  /// Sorts 80 MB in 64 MiB of memory on such a disk. What was printed, with the exit code behind.
  private func sort(_ folder: TemporaryFolder, fault: String, workers: Int) throws -> String {
    let source = try folder.write("faults.c", DiskFaultTests.library)
    let library = folder.file("faults.so")
    _ = try shell("clang -shared -fPIC -o '\(library)' '\(source)'")
    try writeLongLines(to: folder.file("lines"))
    let output = try shell(
      "FAULT=\(fault) LD_PRELOAD='\(library)' timeout 100 '\(program)' mapreduce sort --input "
        + "'\(folder.file("lines"))' --output '\(folder.file("out"))' --workers \(workers)"
        + " --threads 1 --memory 64 --json 2>&1; echo $?")
    return String(decoding: output, as: UTF8.self)
  }

  @Test("calls that do less than was asked, or are interrupted, change nothing", arguments: [0, 2])
  func short(workers: Int) throws {
    let folder = try TemporaryFolder()
    let output = try sort(folder, fault: "short", workers: workers)
    #expect(output.hasSuffix("}\n0\n"), "\(output)")
    // Workers do not say what they spilled.
    #expect(workers > 0 || !output.contains("\"spilledBytes\":0,"), "\(output)")
    #expect(
      try shell(
        "cd '\(folder.path)' && sort lines > sorted && cat out/part-* | cmp - sorted 2>&1") == [])
  }

  @Test(
    "an error of the disk fails the job by name, in time, and nothing is left",
    arguments: ["write", "read"], [0, 2])
  func error(fault: String, workers: Int) throws {
    let folder = try TemporaryFolder()
    let output = try sort(folder, fault: fault, workers: workers)
    let what = fault == "write" ? "spill to" : "read back"
    #expect(output.contains("cannot \(what) '\(folder.file("out"))/.spill-"), "\(output)")
    #expect(output.contains("Input/output error") && output.hasSuffix("\n1\n"), "\(output)")
    #expect(Files.entries(in: folder.file("out")) == nil)
  }
}
