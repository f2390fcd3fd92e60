import Testing

@testable import CycladesServer

@Suite("Reply window")
struct ReplyWindowTests {
  private typealias Load = ReplyWindow.Load
  private let limits = ReplyWindow.Limits(countMax: 1024, bytesMax: 1 << 20, queuedMax: 1 << 20)

  @Test("a connection that owes nothing may always start a command")
  func idle() {
    var window = ReplyWindow(limits)
    window.recordReply(512 << 20)
    #expect(window.isOpen(Load(pendingCount: 0, parkedBytes: 0, queuedBytes: 0)))
    #expect(window.mayReopen(Load(pendingCount: 0, parkedBytes: 0, queuedBytes: 0)))
  }

  @Test("small replies let a pipeline run as deep as the count allows")
  func small() {
    var window = ReplyWindow(limits)
    for _ in 0..<100 { window.recordReply(5) }
    #expect(window.isOpen(Load(pendingCount: 1023, parkedBytes: 0, queuedBytes: 0)))
    #expect(!window.isOpen(Load(pendingCount: 1024, parkedBytes: 0, queuedBytes: 0)))
    #expect(!window.mayReopen(Load(pendingCount: 513, parkedBytes: 0, queuedBytes: 0)))
    #expect(window.mayReopen(Load(pendingCount: 511, parkedBytes: 0, queuedBytes: 0)))
  }

  @Test("a connection without replies yet is charged what others get")
  func typicalReplyBytes() {
    var window = ReplyWindow(limits)
    #expect(window.isOpen(Load(pendingCount: 60, parkedBytes: 0, queuedBytes: 0)))
    #expect(
      window.isOpen(
        Load(pendingCount: 3, parkedBytes: 0, queuedBytes: 0), typicalReplyBytes: 256 << 10))
    #expect(
      !window.isOpen(
        Load(pendingCount: 4, parkedBytes: 0, queuedBytes: 0), typicalReplyBytes: 256 << 10))
    for _ in 0..<100 { window.recordReply(5) }
    #expect(
      window.isOpen(
        Load(pendingCount: 60, parkedBytes: 0, queuedBytes: 0), typicalReplyBytes: 256 << 10))
  }

  @Test("one large reply makes the window small at once")
  func large() {
    var window = ReplyWindow(limits)
    for _ in 0..<100 { window.recordReply(5) }
    window.recordReply(400_000)
    #expect(window.isOpen(Load(pendingCount: 2, parkedBytes: 0, queuedBytes: 0)))
    #expect(!window.isOpen(Load(pendingCount: 3, parkedBytes: 0, queuedBytes: 0)))
  }

  @Test("a client that does not take its replies starts nothing")
  func slowConsumer() {
    let window = ReplyWindow(limits)
    #expect(!window.isOpen(Load(pendingCount: 0, parkedBytes: 0, queuedBytes: 1 << 20 + 1)))
    // The transport says `drained` only to who was above its mark.
    #expect(window.isOpen(Load(pendingCount: 0, parkedBytes: 0, queuedBytes: 1 << 20)))
    #expect(window.isOpen(Load(pendingCount: 0, parkedBytes: 0, queuedBytes: 1 << 18)))
  }

  @Test("large requests are bounded whatever their replies weigh")
  func largeRequests() {
    var window = ReplyWindow(limits)
    for _ in 0..<100 { window.recordReply(5) }
    let pending = PendingCommand(destination: .shard(0), isWrite: true, byteCount: 3 << 20)
    window.began(pending)
    #expect(window.isOpen(Load(pendingCount: 1, parkedBytes: 0, queuedBytes: 0)))
    window.began(pending)
    #expect(!window.isOpen(Load(pendingCount: 2, parkedBytes: 0, queuedBytes: 0)))
    window.ended(pending)
    #expect(!window.mayReopen(Load(pendingCount: 1, parkedBytes: 0, queuedBytes: 0)))
    window.ended(pending)
    #expect(window.mayReopen(Load(pendingCount: 0, parkedBytes: 0, queuedBytes: 0)))
  }

  @Test("parked replies count")
  func parked() {
    var window = ReplyWindow(limits)
    for _ in 0..<100 { window.recordReply(5) }
    #expect(!window.isOpen(Load(pendingCount: 10, parkedBytes: 1 << 20, queuedBytes: 0)))
  }
}
