import CCycladesShuffle
import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Glibc
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// A driver and somebody who talks to it, on one reactor.
private final class DriverHarness: Endpoint {
  let reactor: Reactor
  let folder: TemporaryFolder
  let output: OutputFolder
  let driver: DriverServer
  let order: JobSpec
  let address: SocketAddress
  let input: String
  /// Another file of the plan, whose name looks the same.
  let twin: String
  private(set) var answers: [Bytes] = []
  private(set) var isClosed = false
  var answered: () -> Void = {}

  init(_ text: [UInt8]) throws {
    folder = try TemporaryFolder()
    input = try folder.write("caf\u{E9}", text)
    twin = try folder.write("cafe\u{301}", [7])
    output = try OutputFolder(claiming: folder.file("out"), job: "job", overwrites: false)
    let setup = JobSetup(
      name: "job", version: 1, arguments: [], partitions: 2, badRecordLimit: 0)
    let files = [input, twin].map {
      InputSegment(path: $0, offset: 0, byteCount: 0, fileByteCount: 0)
    }
    order = JobSpec(
      id: 5, setup: setup, splits: [InputSplit(segments: files)], fileCount: 2,
      timeoutMilliseconds: 1000, backups: true)
    reactor = try Reactor(ReactorConfiguration(), logger: quiet)
    driver = DriverServer(order, folder: output, token: 9, on: reactor)
    address = try reactor.listen(
      on: .loopback(), mode: .frames(maximumSize: Frame.maximumSize), endpoint: driver
    ).address
  }

  var segment: InputSegment {
    let size = Files.status(input)?.byteCount ?? 0
    return InputSegment(path: input, offset: 0, byteCount: size, fileByteCount: size)
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    answers.append(frame)
    answered()
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    isClosed = true
    reactor.stop()
  }

  func greeting(token: UInt64 = 9) -> [UInt8] {
    var frame = Frame(.greet, job: order.id)
    frame.extra = token
    return frame.encoded()
  }

  /// Sends frames and runs until the driver closes the connection, or until so many answers.
  func say(_ frames: [[UInt8]], until count: Int = .max) throws {
    let connection = reactor.connect(
      to: address, mode: .frames(maximumSize: Frame.maximumSize), endpoint: self)
    answered = { [unowned self] in if answers.count >= count { reactor.stop() } }
    _ = reactor.schedule(after: .milliseconds(20)) { [unowned self] in
      for frame in frames { reactor.send(connection, copying: frame) }
    }
    _ = reactor.schedule(after: .seconds(10)) { [unowned self] in reactor.stop() }
    try reactor.run()
  }

  func read(_ path: String, offset: Int = 0, count: Int = 100) -> [UInt8] {
    var frame = Frame(.readFile, job: order.id)
    frame.map = 1
    frame.extra = UInt64(offset)
    frame.partition = count
    var writer = PayloadWriter()
    writer.put(path)
    frame.payload = writer.bytes
    return frame.encoded()
  }

  func piece(_ sequence: Int, partition: Int = 0) throws -> [UInt8] {
    var name = Frame(.partData, job: order.id)
    name.set(Attempt(task: .reduce(partition), number: 3))
    name.sequence = sequence
    return try unsafe DataFrame(name, limit: 5, in: reactor.pool) { start in
      unsafe start.copyMemory(from: [1, 2, 3, 4, 5] as [UInt8], byteCount: 5)
      return 5
    }.bytes.span.copied()
  }
}

@Suite("The driver of a job", .timeLimit(.minutes(5)))
struct DriverServerTests {
  @Test("it gives the files of its plan to those who know its token")
  func reads() throws {
    let table = try DriverHarness(Array(0..<200))
    try table.say([table.greeting(), table.read(table.input, offset: 150)], until: 1)
    let data = try DataFrame(verifying: table.answers[0], .fileData)
    #expect(unsafe data.withPayload { unsafe Array($0) } == Array(150..<200) && data.map == 1)
  }

  @Test("files whose names look the same are told apart")
  func twins() throws {
    let table = try DriverHarness(Array(0..<3))
    let requests = [table.input, table.twin, table.input].map { table.read($0) }
    try table.say([table.greeting()] + requests, until: 3)
    let answers = try table.answers.map { answer in
      try unsafe DataFrame(verifying: answer, .fileData).withPayload { unsafe Array($0) }
    }
    #expect(answers == [[0, 1, 2], [7], [0, 1, 2]])
  }

  @Test("whoever asks for anything else is cut off")
  func refusals() throws {
    for misdeed in 0..<8 {
      let table = try DriverHarness(Array(0..<200))
      var damaged = table.read(table.input)
      damaged[70] ^= 4
      let frames: [[UInt8]] =
        switch misdeed {
        case 0: [table.greeting(token: 8), table.read(table.input)]
        case 1: [table.read(table.input)]
        case 2: [table.greeting(), table.read("/etc/passwd")]
        case 3: [table.greeting(), table.read(table.input, count: 1 << 20)]
        case 4: [table.greeting(), damaged]
        case 5: [table.greeting(), try table.piece(1)]
        case 6: [table.greeting(), try table.piece(0), try table.piece(0)]
        default: [table.greeting(), try table.piece(0, partition: 2)]
        }
      try table.say(frames)
      #expect(table.isClosed, "misdeed \(misdeed)")
      #expect(table.answers.allSatisfy { Frame.kind(of: $0) == .partKept }, "misdeed \(misdeed)")
      // What was begun vanishes with the connection.
      #expect(Files.entries(in: table.folder.file("out")) == ["_JOB"], "misdeed \(misdeed)")
    }
  }

  @Test("a worker reads a file of many pieces, from any place, as if it were here")
  func stream() throws {
    var random = SplitMix(seed: 4)
    let text = (0..<3_000_000).map { _ in UInt8.random(in: 0...255, using: &random) }
    for start in [0, 1, 777_777, 2_999_999] {
      let table = try DriverHarness(text)
      let link = DriverLink(on: table.reactor)
      link.serve(table.address, job: table.order.id, token: 9)
      let stream = RemoteStream(link, table.segment)
      var found: [UInt8] = []
      var buffer = [UInt8](repeating: 0, count: 100_000)
      try table.reactor.runUntilDone(link) {
        while true {
          let count = try unsafe buffer.withUnsafeMutableBytes {
            try unsafe stream.read(
              into: $0.baseAddress.unsafelyUnwrapped, count: $0.count, at: start + found.count)
          }
          if count == 0 { return true }
          found += buffer[..<count]
        }
      }
      #expect(found == Array(text[start...]), "from \(start)")
    }
  }

  @Test("a split is cut into the same windows here and from afar, also where records are large")
  func windows() throws {
    var random = SplitMix(seed: 9)
    var text: [UInt8] = []
    while text.count < 6_000_000 {
      let isLarge = Int.random(in: 0..<3000, using: &random) == 0
      text += [UInt8](
        repeating: 0x78, count: isLarge ? 900_000 : Int.random(in: 0...99, using: &random))
      text.append(0x0a)
    }
    for (offset, count) in [(0, 2_000_000), (2_000_000, text.count - 2_000_000)] {
      let table = try DriverHarness(text)
      var segment = table.segment
      (segment.offset, segment.byteCount) = (offset, count)
      func read(_ files: any FileSource, into windows: inout [Int], _ reader: inout SplitReader?)
        throws
      {
        if reader == nil {
          reader = SplitReader(
            InputSplit(segments: [segment]), format: .line,
            region: try Region(reserving: MemoryShare.recordLimit + (8 << 20)),
            access: InputAccess(files: files))
        }
        while try unsafe reader!.withNextWindow({ windows.append($0.count) }) {}
      }
      var (here, hereReader): ([Int], SplitReader?) = ([], nil)
      try read(LocalFiles(), into: &here, &hereReader)
      let link = DriverLink(on: table.reactor)
      link.serve(table.address, job: table.order.id, token: 9)
      var (afar, afarReader): ([Int], SplitReader?) = ([], nil)
      try table.reactor.runUntilDone(link) {
        try read(DriverFiles(link, openFiles: nil), into: &afar, &afarReader)
        return true
      }
      #expect(here.count > 2 && afar == here)
    }
  }

  @Test("a worker beside it gets the files of its plan open, and opens none by itself")
  func openFiles() throws {
    let table = try DriverHarness(Array(0..<200))
    // The reactor never runs, so nothing else releases its endpoint, which refers back to it.
    defer { table.reactor.end() }
    let session = UInt64.random(in: 1...(.max))
    var server: OpenFileServer? = try OpenFileServer(
      session, token: 9, inputs: table.driver.inputs)
    let files = OpenFiles(driver: session, token: 9)
    for (path, content) in [(table.input, Array(0..<200)), (table.twin, [7])] as [(String, [UInt8])]
    {
      // On a busy machine an answer may be too late, and a worker then reads over the network.
      var answer: Int32?
      for _ in 0..<20 where answer == nil { answer = files.open(path) }
      let file = try #require(answer)
      var bytes = [UInt8](repeating: 0, count: 300)
      let count = try unsafe bytes.withUnsafeMutableBytes {
        try unsafe PlainStream(table.segment, file: file)
          .read(into: $0.baseAddress.unsafelyUnwrapped, count: $0.count, at: 0)
      }
      #expect(Array(bytes[..<count]) == content)
    }
    #expect(OpenFiles(driver: session, token: 8).open(table.input) == nil)
    let other = try table.folder.write("other", "not of the plan")
    #expect(files.open(other) == nil)
    let segment = InputSegment(path: other, offset: 0, byteCount: 15, fileByteCount: 15)
    let stream = try DriverFiles(DriverLink(on: table.reactor), openFiles: files).open(segment)
    #expect(stream is RemoteStream)
    server = nil
    #expect(server == nil && files.open(table.input) == nil)
  }

  @Test("the end of its last reactor does not interrupt a thread that waits for a file")
  func openFileAfterReactor() throws {
    let name = UInt64.random(in: 1...(.max))
    let listener = cyc_descriptor_listen(name)
    defer { close(listener) }
    let owner = try ThreadWork {
      var length = 0
      let connection = unsafe cyc_descriptor_take(listener, nil, 0, &length)
      // The kernel takes some milliseconds to end a ring.
      usleep(300_000)
      _ = cyc_descriptor_give(connection, listener)
      close(connection)
    }.start()
    defer { pthread_join(owner, nil) }
    do {
      let reactor = try Reactor(ReactorConfiguration(), logger: quiet)
      _ = reactor.schedule(after: .milliseconds(1)) { reactor.stop() }
      try reactor.run()
    }
    let file = unsafe cyc_descriptor_ask(name, [1], 1, 60_000)
    #expect(file >= 0)
    close(file)
  }

  @Test("a part is written at its driver, and is what the worker has written")
  func part() throws {
    let table = try DriverHarness([])
    let link = DriverLink(on: table.reactor)
    link.serve(table.address, job: table.order.id, token: 9)
    let part = link.part(1, attempt: 7)
    let writer = try PartWriter(to: part)
    let text = (0..<2_000_000).map { UInt8(truncatingIfNeeded: $0 * 31) }
    var sent = 0
    var info: PartInfo?
    try table.reactor.runUntilDone(link) {
      while sent < text.count {
        guard try part.hasRoom() else { return false }
        let piece = Array(text[sent..<min(sent + 300_000, text.count)])
        unsafe try piece.withUnsafeBytes { unsafe try writer.append($0) }
        sent += piece.count
      }
      if info == nil { info = try writer.finish() }
      return try part.isKept()
    }
    let path = table.output.temporaryPath(partition: 1, attempt: 7)
    #expect(try Files.contents(path) == text && info?.byteCount == text.count)
  }

  @Test("what the next job asks for does not end with the connection of the one before")
  func nextJob() throws {
    let table = try DriverHarness(Array(0..<200))
    let link = DriverLink(on: table.reactor)
    link.serve(table.address, job: table.order.id, token: 9)
    var streams = [RemoteStream(link, table.segment)]
    var buffer = [UInt8](repeating: 0, count: 300)
    func read() throws -> Int {
      try unsafe buffer.withUnsafeMutableBytes {
        try unsafe streams[streams.count - 1].read(
          into: $0.baseAddress.unsafelyUnwrapped, count: $0.count, at: 0)
      }
    }
    try table.reactor.runUntilDone(link) {
      guard try read() == 200 else { return false }
      if streams.count == 2 { return true }
      // The job is over, and the same driver has another one.
      link.serve(nil, job: 0, token: 0)
      link.serve(table.address, job: table.order.id, token: 9)
      streams.append(RemoteStream(link, table.segment))
      return try read() == 200
    }
    #expect(streams.count == 2 && Array(buffer[..<200]) == Array(0..<200))
  }

  @Test("a driver that is gone is told from an error of the job")
  func gone() throws {
    let table = try DriverHarness(Array(0..<200))
    let link = DriverLink(on: table.reactor)
    link.serve(.loopback(port: 1), job: table.order.id, token: 9)
    let stream = RemoteStream(link, table.segment)
    var buffer = [UInt8](repeating: 0, count: 10)
    #expect(throws: AttemptFailed.self) {
      try table.reactor.runUntilDone(link) {
        _ = try unsafe buffer.withUnsafeMutableBytes {
          try unsafe stream.read(into: $0.baseAddress.unsafelyUnwrapped, count: $0.count, at: 0)
        }
        return true
      }
    }
  }
}

extension Reactor {
  /// Runs until the body is true, which is asked whenever the link has news; throws what it throws.
  fileprivate func runUntilDone(_ link: DriverLink, _ body: @escaping () throws -> Bool) throws {
    var result: Result<Bool, any Error> = .success(false)
    var isAsked = false
    func ask() {
      if case .success(false) = result {
        do { result = .success(try body()) } catch is InputNotReady {} catch {
          result = .failure(error)
        }
      }
      if case .success(false) = result { return }
      if !isAsked { stop() }
      isAsked = true
    }
    link.wake = ask
    _ = schedule(after: .zero) { ask() }
    let deadline = schedule(after: .seconds(20)) { [unowned self] in stop() }
    try run()
    cancel(deadline)
    // It holds the body, which may hold the link.
    link.wake = {}
    #expect(try result.get(), "it is not done in 20 seconds")
  }
}
