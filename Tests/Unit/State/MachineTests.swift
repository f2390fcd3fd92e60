import CycladesState
import Testing

/// A later release of `Ledger`.
private struct NewLedger: ReplicatedState, Codable {
  enum Command: Codable {
    case close(String)
    case add(String, amount: Int, note: String?)
  }

  var closed: Set<String>?
  var accounts: [String: Int] = [:]

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    switch command {
    case .close(let name):
      closed = (closed ?? []).union([name])
      return 0
    case .add(let name, let amount, _):
      accounts[name, default: 0] += amount
      return accounts[name, default: 0]
    }
  }
}

struct MachineTests {
  @Test func digestsAgreeByLogAndBySnapshot() throws {
    let (byLog, bySnapshot) = (TypedMachine(Ledger()), TypedMachine(Ledger()))
    for n in 0..<100 { try byLog.run(.add("account \(n % 20)", amount: n)) }
    let (source, copy, digest) = (byLog.snapshot(), byLog.state, byLog.stateDigest)
    try byLog.run(.add("later", amount: 1))

    let parts = parts(of: source)
    #expect(parts.count > 3 && parts.allSatisfy { $0.count <= 100 })
    try bySnapshot.restore(parts.dropLast())
    #expect(bySnapshot.isRestoring && bySnapshot.state == Ledger())
    try bySnapshot.restore(parts.suffix(1))
    #expect(!bySnapshot.isRestoring && bySnapshot.state == copy && bySnapshot.stateDigest == digest)

    try bySnapshot.run(.add("later", amount: 1))
    var digests: [UInt64?] = []
    for _ in 101..<1100 {
      try byLog.run(.add("a", amount: 1))
      try bySnapshot.run(.add("a", amount: 1))
      try #require(byLog.stateDigest == bySnapshot.stateDigest)
      if digests.last != byLog.stateDigest { digests.append(byLog.stateDigest) }
    }
    // The state has 257 to 512 bytes, so it is digested at 64, 512 and 1024.
    #expect(digests.count == 3)
  }

  @Test func theDigestShowsADifferenceThatNoReplyDoes() throws {
    let machines = [1, 2].map { TypedMachine(Ledger(accounts: ["unused": $0])) }
    for machine in machines { for _ in 0..<64 { try machine.run(.add("a", amount: 1)) } }
    #expect(machines[0].stateDigest != machines[1].stateDigest)
  }

  @Test func releasesAgreeUntilANewFeatureIsUsed() throws {
    let (old, new) = (TypedMachine(Ledger()), TypedMachine(NewLedger()))
    let fromOld = try CommandCoder<Ledger>().encode(.add("a", amount: 1))
    let fromNew = try CommandCoder<NewLedger>().encode(.add("b", amount: 2, note: nil))
    for command in repeatElement([fromOld, fromNew], count: 32).joined() {
      try #require(old.apply(bytes: command, slot: 1) == new.apply(bytes: command, slot: 1))
    }
    #expect(old.stateDigest == new.stateDigest && old.stateDigest != 0)
    #expect(parts(of: old.snapshot()) == parts(of: new.snapshot()))

    try new.run(.close("a"))
    let error = thrown(StateCodingError.self) {
      try TypedMachine(Ledger()).restore(parts(of: new.snapshot()))
    }
    #expect(error?.field == "closed")
  }

  @Test(arguments: ["close", "add.note"])
  func anOldReleaseHaltsAtANewCommand(field: String) throws {
    let old = TypedMachine(Ledger())
    let command = try CommandCoder<NewLedger>()
      .encode(field == "close" ? .close("a") : .add("a", amount: 1, note: "new"))
    try old.run(.add("a", amount: 1), slot: 7)
    old.apply(bytes: command, slot: 7)
    let later = thrown(ReplicationError.self) { try old.run(.add("a", amount: 1), slot: 8) }
    let halt = try #require(old.failure)
    #expect(halt.code == .incompatibleVersion && later?.code == .unknown)
    #expect(halt.message.contains("3:7:1") && halt.message.contains("\"\(field)\""))
    #expect(halt.message.contains("not done here") && old.state.accounts == ["a": 1])
  }

  @Test func everyReleaseRefusesGarbage() throws {
    let good = try CommandCoder<NewLedger>().encode(.close("a"))
    let (old, new) = (TypedMachine(Ledger()), TypedMachine(NewLedger()))
    for garbage in [[], Array("hello".utf8), [0xC5], Array(good.dropLast()), good + [0]] {
      let reply = old.apply(bytes: garbage, slot: 1)
      let error = thrown(ReplicationError.self) { try CommandCoder<Ledger>().output(from: reply) }
      #expect(error?.code == .notDone && reply == new.apply(bytes: garbage, slot: 1))
    }
    #expect(old.failure == nil && new.failure == nil && old.changeCount == 0)
  }

  @Test func listedPositionsAreSkipped() throws {
    let machine = TypedMachine(Ledger(), skipping: [try #require(CommandPosition("3:5:1"))])
    try machine.run(.add("a", amount: 1), slot: 4)
    try machine.run(.add("a", amount: 1), slot: 5)
    let error = thrown(ReplicationError.self) { try machine.run(.add("a", amount: .max), slot: 5) }
    #expect(error?.code == .notDone)
    #expect(try machine.run(.add("a", amount: 1), slot: 5) == 3)
    #expect(["3:5", "3:5:", "a:5:1", "3:5:1:0"].allSatisfy { CommandPosition($0) == nil })
  }

  @Test func foreignSnapshotsAreRefused() throws {
    let good = parts(of: TypedMachine(Ledger()).snapshot())
    var later = good[0]
    later[4] = 2
    for bad in [[[1, 2, 3]], [later], [Array(good[0].dropLast())], [good[0], good[1] + [0]]] {
      #expect(thrown(StateCodingError.self) { try TypedMachine(Ledger()).restore(bad) } != nil)
    }
  }

  @Test func aDeadlineThatStaysInThePastIsReportedAndPaced() {
    struct Alarm: ReplicatedState, Codable {
      var nextDeadline: UInt64? { 100 }
      func apply(_ command: Int, _ context: ApplyContext) {}
    }
    var warnings: [String] = []
    let machine = TypedMachine(Alarm()) { warnings.append($0) }
    machine.advance(to: 200)
    #expect(machine.nextDeadline == 100 && warnings.isEmpty)
    for time: UInt64 in 201...300 { machine.advance(to: time) }
    #expect(machine.nextDeadline == 800 && machine.changeCount == 101)
    #expect(warnings.count == 1 && warnings[0].contains("Alarm.advance(to:)"))
  }

  @Test func aReplyMayHaveFieldsOfALaterRelease() throws {
    struct Till: ReplicatedState, Codable {
      struct Receipt: Codable { var total: Int }
      func apply(_ command: Int, _ context: ApplyContext) -> Receipt { Receipt(total: 0) }
    }
    let reply = try [0] + encoded(["total": 3, "tax": 1])
    #expect(try CommandCoder<Till>().output(from: reply).total == 3)
  }

  @Test func aReplyThatDoesNotDecodeSaysDone() throws {
    let reply = try [0] + encoded(["balance": 1])
    let error = thrown(UndecodableReplyError.self) {
      try CommandCoder<Ledger>().output(from: reply)
    }
    #expect(error?.description.contains("(done)") == true)
  }
}
