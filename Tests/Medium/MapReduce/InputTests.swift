import CycladesPaxos
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

@Suite("Input", .timeLimit(.minutes(5)))
struct InputTests {
  /// All records of a file, read segment by segment.
  private func records(_ path: String, size: Int, cuts: Int, _ format: RecordFormat) throws
    -> [[UInt8]]
  {
    let region = try Region(reserving: MemoryShare.recordLimit + (8 << 20))
    var found: [[UInt8]] = []
    var offset = 0
    while offset < size {
      let segment = InputSegment(
        path: path, offset: offset, byteCount: min(cuts, size - offset), fileByteCount: size)
      let reader = SplitReader(InputSplit(segments: [segment]), format: format, region: region)
      while try unsafe reader.withNextWindow({ window in
        let text = unsafe RawSpan(_unsafeBytes: window)
        if format == .text {
          text.forEachWord { found.append($0.copied()) }
        } else {
          text.forEachLine { found.append($0.copied()) }
        }
      }) {}
      offset += cuts
    }
    return found
  }

  @Test("a pattern stands for what a folder has, and not for what jobs write beside it")
  func patterns() throws {
    let folder = try TemporaryFolder()
    for name in ["part-0", "part-1", "_SUCCESS", ".hidden"] { _ = try folder.write(name, name) }
    let found = try InputFiles.find([folder.file("*")]).map(\.path)
    #expect(found == [folder.file("part-0"), folder.file("part-1")])
    #expect(throws: MapReduceError.self) { try InputFiles.find([folder.file("_*")]) }
  }

  @Test("every record is read once, however the file is cut", arguments: seeds(6))
  func boundaries(seed: UInt64) throws {
    let folder = try TemporaryFolder()
    var random = SplitMix(seed: seed)
    for _ in 0..<25 {
      let size = Int.random(in: 1...120, using: &random)
      let separators = Int.random(in: 0...6, using: &random)
      let text = (0..<size).map { _ in
        Int.random(in: 0..<8, using: &random) < separators
          ? [0x0a, 0x20].randomElement(using: &random)!
          : UInt8.random(in: 0x61...0x7a, using: &random)
      }
      let path = try folder.write("text", text)
      let words = text.split { $0 == 0x0a || $0 == 0x20 }.map(Array.init)
      var lines = text.split(separator: 0x0a, omittingEmptySubsequences: false).map(Array.init)
      if lines.last == [] { lines.removeLast() }
      for cuts in [1, 2, 3, 7, 50, 200] {
        #expect(try records(path, size: size, cuts: cuts, .text) == words)
        #expect(try records(path, size: size, cuts: cuts, .line) == lines)
      }
    }
  }

  @Test("records larger than the read window are read whole")
  func largeRecords() throws {
    let folder = try TemporaryFolder()
    let long = [UInt8](repeating: 0x78, count: 3_000_000)
    let text = long + [0x0a] + [0x79] + [0x0a] + long
    let path = try folder.write("text", text)
    for cuts in [1_000_000, 2_999_999, 3_000_000, 3_000_001, 3_000_002, 10_000_000] {
      let found = try records(path, size: text.count, cuts: cuts, .line)
      #expect(found.map(\.count) == [3_000_000, 1, 3_000_000])
    }
  }

  @Test("folders are searched in byte order, patterns expanded, small files put together")
  func plan() throws {
    let folder = try TemporaryFolder()
    _ = try shell("mkdir -p '\(folder.path)/in/b/c' '\(folder.path)/in/B'")
    try folder.write("in/b/c/x", "1")
    try folder.write("in/b/a", "22")
    try folder.write("in/B/z", "333")
    try folder.write("in/empty", "")
    let files = try InputFiles.find([folder.file("in")])
    #expect(
      files.map(\.path) == ["B/z", "b/a", "b/c/x", "empty"].map { folder.file("in/" + $0) })
    #expect(
      try InputFiles.find([folder.file("in/b/*")]).map(\.path)
        == [folder.file("in/b/a"), folder.file("in/b/c/x")])
    let plan = InputPlan(files, format: .line, splitBytes: 4)
    #expect(plan.splits.map(\.byteCount) == [4, 2])
    #expect(plan.splits[0].segments.map(\.byteCount) == [3, 1])
    #expect(plan.fileCount == 4 && plan.byteCount == 6)
  }

  @Test("what a link in a folder leads to is in it, and one that leads back is named")
  func links() throws {
    let folder = try TemporaryFolder()
    _ = try shell("cd '\(folder.path)' && mkdir -p in/a other/deep && ln -s ../other in/b")
    for name in ["in/a/x", "other/deep/y"] { try folder.write(name, name) }
    let found = try InputFiles.find([folder.file("in")]).map(\.path)
    #expect(found == ["in/a/x", "in/b/deep/y"].map(folder.file))
    #expect(try InputFiles.find([folder.file("in/*")]).map(\.path) == found)
    _ = try shell("ln -s ../../in '\(folder.file("other/deep/z"))'")
    #expect {
      try InputFiles.find([folder.file("in")])
    } throws: { "\($0)".contains("in/b/deep/z' links back") }
  }

  @Test("of a job's output the parts are input, and nothing hidden is")
  func output() throws {
    let folder = try TemporaryFolder()
    let configuration = JobConfiguration(
      job: "wordcount", inputs: [try folder.write("text", "a b\n")], output: folder.file("out"))
    _ = try MapReduce.run(configuration, jobs: .builtin, logger: quiet)
    _ = try shell(
      "cd '\(folder.file("out"))' && mkdir .git _old more && touch .git/x _old/x _BAD .x")
    try folder.write("out/more/MANIFEST", "of somebody else\n")
    #expect(
      try InputFiles.find([folder.file("out")]).map(\.path)
        == ["more/MANIFEST", "part-00000", "part-00001", "part-00002", "part-00003"].map {
          folder.file("out/\($0)")
        })
    // What is named is meant.
    let named = ["out/_MANIFEST", "out/_old", "out/.x"].map(folder.file)
    #expect(try InputFiles.find(named).count == 3)
  }

  @Test("missing input is one clear error")
  func missing() throws {
    for path in ["/nonexistent/file", "/nonexistent/*.txt", "/dev/null"] {
      #expect {
        try InputFiles.find([path])
      } throws: { error in
        (error as? MapReduceError)?.code == .input && "\(error)".contains(path)
      }
    }
  }

  @Test("a file that was replaced is named, and one that grows is read as it was")
  func replaced() throws {
    let folder = try TemporaryFolder()
    let path = try folder.write("text", "old\n")
    let file = try #require(try InputFiles.find([path]).first)
    let split = InputPlan([file], format: .line, splitBytes: 1 << 16).splits[0]
    func read() throws -> [UInt8] {
      var found: [UInt8] = []
      let region = try Region(reserving: MemoryShare.recordLimit + (8 << 20))
      let reader = SplitReader(split, format: .line, region: region)
      while try unsafe reader.withNextWindow({ unsafe found += $0 }) {}
      return found
    }
    _ = try shell("echo more >> '\(path)'")
    #expect(try read() == Array("old\n".utf8))
    // As on its way to a worker.
    #expect(try InputSplit(split.payload) == split)
    _ = try shell("echo new > '\(path).new' && mv '\(path).new' '\(path)'")
    #expect {
      try read()
    } throws: { "\($0)".contains("text' was replaced or modified") }
  }

  @Test("a file that is written anew in place is named, be it before it is read or meanwhile")
  func rewritten() throws {
    let folder = try TemporaryFolder()
    let path = try folder.write("text", "old\n")
    _ = try shell("touch -d 2001-01-01 '\(path)'")
    let split = InputPlan(try InputFiles.find([path]), format: .line, splitBytes: 1 << 16).splits[0]
    for _ in 0..<2 {
      let region = try Region(reserving: MemoryShare.recordLimit + (8 << 20))
      let reader = SplitReader(split, format: .line, region: region)
      #expect {
        while try unsafe reader.withNextWindow({ _ in try folder.write("text", "new\n") }) {}
      } throws: { "\($0)".contains("text' was replaced or modified") }
    }
  }

  @Test("the output of a job that runs, or did not end, is no input; once it is complete it is")
  func incompleteOutput() throws {
    let folder = try TemporaryFolder()
    let output = try OutputFolder(claiming: folder.file("out"), job: "sort", overwrites: false)
    try folder.write("out/part-00000", "a\n")
    let inputs = [folder.file("out"), folder.path, folder.file("out/part-*"), folder.file("*")]
    for input in inputs {
      #expect {
        try InputFiles.find([input])
      } throws: { "\($0)".contains("out' holds the output of a running or unfinished job") }
    }
    try output.complete(job: "sort", arguments: [], parts: [], badRecords: [])
    for input in inputs { #expect(try InputFiles.find([input]).count == 1) }
  }

  @Test("a folder that cannot be read fails the pattern that it may belong to", arguments: "*x")
  func unreadableFolder(name: Character) throws {
    let folder = try TemporaryFolder()
    _ = try shell("mkdir -p '\(folder.file("in/a"))' && ln -s loop '\(folder.file("in/loop"))'")
    try folder.write("in/a/x", "1")
    try folder.write("in/file", "2")
    let pattern = folder.file("in/*/\(name)")
    #expect {
      try InputFiles.find([pattern])
    } throws: { "\($0)".contains("'\(folder.file("in/loop"))': Too many levels") }
    _ = try shell("rm '\(folder.file("in/loop"))'")
    #expect(try InputFiles.find([pattern]).map(\.path) == [folder.file("in/a/x")])
  }

  @Test("a pattern stands for what it does in a shell")
  func shellPatterns() throws {
    let folder = try TemporaryFolder()
    _ = try shell("cd '\(folder.path)' && mkdir -p a/b a/.c ab && touch a/x a/b/x a/.c/x ab/y 'a*'")
    for pattern in [
      "*", "*/", "a*/*", "*/b/x", "*/b", "[ab]/?", "[!a]*", "a/.c/*", "a/.*c/x", "a//*", "*/*/*",
      "a/?/",
      "\\a*", "a\\*",
    ] {
      let expected = try shell("cd '\(folder.path)' && ls -d \(pattern) 2>/dev/null")
      let lines = String(decoding: expected, as: UTF8.self).split(separator: "\n")
        .map { String($0.hasSuffix("/") ? $0.dropLast() : $0).replacing("//", with: "/") }
      #expect(
        try PathPattern.expand(folder.file(pattern)) == lines.map(folder.file), "\(pattern)")
    }
  }

  @Test("a file that has something in it and no size is refused, and can be piped")
  func madeUp() throws {
    #expect {
      try InputFiles.find(["/proc/self/status"])
    } throws: { "\($0)".contains("pipe it") }
    let folder = try TemporaryFolder()
    _ = try shell(
      "'\(program)' mapreduce index --workers 0 --input - --output '\(folder.file("out"))' "
        + "< /proc/self/status 2>&1")
    // Its name is what the user called it.
    #expect(try MapReduce.lines(of: folder.file("out")).contains("Name:\t-"))
  }

  @Test("a job that waits for a pipe ends when it is asked to")
  func cancelledPipe() throws {
    let folder = try TemporaryFolder()
    // Open on both sides, it has no end. Writing more than it holds waits until the job reads.
    let output = try shell(
      "cd '\(folder.path)'; mkfifo pipe; exec 3<>pipe; timeout -k 20 120 '\(program)' mapreduce "
        + "wordcount --input - --output out <&3 2>&1 & "
        + "timeout 120 head -c 2000000 /dev/zero >&3; kill $!; wait")
    #expect(String(decoding: output, as: UTF8.self).contains("the job was cancelled"))
  }

  @Test("a folder without files is an error: something may not be mounted there")
  func emptyFolder() throws {
    let folder = try TemporaryFolder()
    _ = try shell("mkdir -p '\(folder.file("full"))' '\(folder.file("empty/deeper"))'")
    try folder.write("full/text", "x")
    #expect {
      try InputFiles.find([folder.file("full"), folder.file("empty")])
    } throws: { "\($0)".contains("empty' has no files") }
  }

  @Test("a file that got shorter is named")
  func truncated() throws {
    let folder = try TemporaryFolder()
    let path = try folder.write("text", "short\n")
    #expect {
      try records(path, size: 100, cuts: 100, .line)
    } throws: { "\($0)".contains("to 6 bytes while the job was running") }
  }
}
