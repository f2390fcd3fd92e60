import CycladesStateMachine
import CycladesRing
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension TransactionTests {
  @Test("who watches keys gets room from those that watched longest ago")
  func manyWatches() {
    let call = Harness()
    let name = String(repeating: "k", count: 1000)
    let first = versions(call, "first")[0]
    for number in 0..<20_000 {
      call.time += 1
      #expect(versions(call, "\(name)\(number)").count == 1)
    }
    #expect(execute(call, watching: "first", first, "STRLEN x") == "*-1\r\n")
    let last = versions(call, "last")[0]
    #expect(execute(call, watching: "last", last, "STRLEN x") == "*1\r\n:0\r\n")
    // No command loses what it has only begun to watch.
    let many = (0..<10_000).map { Array("\(name)\($0)".utf8) }
    var reply = Reply()
    call.shard.apply(
      PackedCommand.watch(many).rawSpan,
      ApplyContext(group: 0, slot: call.slot, time: call.time + 1), reply: &reply)
    #expect(text(reply.bytes).hasPrefix("-ERR too many keys"))
  }

  @Test("a transaction does not copy a large value for minutes, whatever it is called")
  func endlessCopies() {
    let call = Harness()
    _ = call("SETRANGE", "a", "50000000", "x")
    _ = call.run(bytes(["RPUSH", "l"] + (0..<200_000).map { "element \($0)" }))
    func last(_ lines: [String], times: Int = 200) -> String {
      let commands = (0..<times).flatMap { _ in lines.map { bytes($0) } }
      let reply = String(decoding: call.transaction(commands), as: UTF8.self)
      return String(reply.split(separator: "\r\n").last ?? "")
    }
    #expect(last(["RENAMENX a b", "RENAMENX b a"]).hasPrefix("-EXECABORT"))
    // The cost of these shows only on the way, and what was done until then is undone.
    let digest = call.shard.digest
    #expect(last(["RENAMENX b a", "INCR n", "RENAMENX a b"], times: 20).hasPrefix("-EXECABORT"))
    #expect(call.shard.digest == digest)
    #expect(last(["MOVE a 1", "STRLEN a"], times: 20) == ":0")
    // A collection is not copied for its new name.
    #expect(last(["RENAMENX l m", "RENAMENX m l", "RENAME l m", "RENAME m l"]) == "+OK")
  }
}
