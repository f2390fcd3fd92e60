import Testing

@testable import CycladesMapReduce

/// The output folder and the ledger's data folder, as the command line creates them.
@Suite("New folders", .timeLimit(.minutes(2)))
struct NewFolderTests {
  /// Appends the path of everything that is synced to the file that `SYNCED` names.
  private static let library = """
    #define _GNU_SOURCE
    #include <stdio.h>
    #include <stdlib.h>
    #include <sys/syscall.h>
    #include <unistd.h>

    int fsync(int file) {
      char link[40], path[4096] = {0};
      snprintf(link, sizeof link, "/proc/self/fd/%d", file);
      FILE *synced = fopen(getenv("SYNCED"), "a");
      if (readlink(link, path, sizeof path - 1) > 0) fprintf(synced, "%s\\n", path);
      fclose(synced);
      return syscall(SYS_fsync, file);
    }

    """

  private func run(_ command: String, in folder: TemporaryFolder) throws -> String {
    try folder.write("text", "a b a\n")
    return String(decoding: try shell("cd '\(folder.path)' && \(command) 2>&1"), as: UTF8.self)
  }

  @Test("output and ledger may each be the root of a volume")
  func lostAndFound() throws {
    let folder = try TemporaryFolder()
    let job = "'\(program)' mapreduce wordcount --input text --output out --workers 1"
    let output = try run(
      "mkdir -p out/lost+found ledger/lost+found && \(job) --ledger ledger 2>&1"
        + " && \(job) --overwrite 2>&1 && ls -d */lost+found", in: folder)
    #expect(output.hasSuffix("ledger/lost+found\nout/lost+found\n"), "\(output)")
    #expect(try run("sort out/part-*", in: folder) == "a\t2\nb\t1\n")
  }

  // A sanitizer has to be the first library itself.
  @Test("the parent of every new folder is synced", .disabled(if: isSanitized))
  func parents() throws {
    let folder = try TemporaryFolder()
    try folder.write("synced.c", Self.library)
    let output = try run(
      "clang -shared -fPIC -o synced.so synced.c && mkdir old results"
        + " && SYNCED=$PWD/synced LD_PRELOAD=$PWD/synced.so '\(program)' mapreduce wordcount"
        + " --input text --output results/out --workers 1 --ledger old/a/b/ledger/", in: folder)
    let synced = try run("cat synced", in: folder).split(separator: "\n")
    for parent in ["results", "old", "old/a", "old/a/b"] {
      #expect(synced.contains { $0.hasSuffix("/" + parent) }, "\(parent): \(output)")
    }
  }
}
