import Foundation
import Testing

@testable import CycladesActors
@testable import CycladesState

/// One test for each row of docs/internals/swift-abi.md. Most shortcuts fall back silently, so
/// only these notice.
@Suite struct SwiftABITests {
  private struct Private: Error {}
  struct Named: Error {}

  private final class Owner {
    var stored: (UInt8, UInt8) = (1, 2)
    var computed: Int {
      get { Int(stored.0) }
      set { stored.0 = UInt8(newValue) }
    }
  }

  private func instance<Actor: DurableActor>(of type: Actor.Type) throws -> Actor {
    let (turn, cluster) = (Turn(), try ActorTypes([type]).offline())
    turn.begin(ActorAddress(type: Actor.typeName, key: "a"), callers: [])
    return Turn.$current.withValue(turn) { Actor(actorSystem: cluster) }
  }

  @Test func referenceCounts() throws {
    func isSolelyOwned(beside body: (Shelf) -> () -> Void) throws -> Bool {
      var actor = try instance(of: Shelf.self)
      return withExtendedLifetime(body(actor)) { CycladesActors.isSolelyOwned(&actor) }
    }
    #expect(try isSolelyOwned { _ in {} })
    #expect(try !isSolelyOwned { actor in { _ = actor } })
    #expect(try !isSolelyOwned { actor in { [weak actor] in _ = actor } })
    #expect(try !isSolelyOwned { actor in { [unowned actor] in _ = actor } })
  }

  @Test func isolatedParameters() throws {
    let actor = try instance(of: Payment.self)
    let add = withoutHop { (actor: isolated Payment, first: Int, second: Int) in
      actor.state += first * second
      return actor.state
    }
    #expect(try [add(actor, 2, 3), add(actor, 4, 5)] == [6, 26])
  }

  @Test func storedProperties() throws {
    let owner = Owner()
    let memory = StateMemory(of: &owner.stored, in: owner)
    owner.stored.1 = 9
    #expect(memory?.withBits(in: owner) { [UInt8](copying: $0) } == [1, 9])
    #expect(StateMemory(of: &owner.computed, in: owner) == nil)
  }

  @Test func collectionIdentity() {
    func check<Value: ReferableCollection>(_ value: Value, _ change: (inout Value) -> Void) {
      var copy = value
      #expect(copy.identity == value.identity)
      change(&copy)
      withExtendedLifetime(value) { #expect(copy.identity != value.identity) }
    }
    check([1, 2]) { $0[0] = 3 }
    check(Set([1, 2])) { $0.remove(1) }
    check(["a": 1]) { $0["a"] = 2 }
  }

  @Test func methodRecords() {
    let owner = String(reflecting: Payment.self)
    let names = LinkedMethod.all.filter { $0.owner == owner }.map(\.name)
    #expect(names.sorted() == ["count()", "pay(taking:then:)"])
  }

  @Test func typeRecords() {
    #expect(TypeName.linkedTypes(like: "Private").contains { $0 == Private.self })
    #expect(TypeName(Private.self).stable == "CycladesActorsTests.SwiftABITests.Private")
  }

  @Test func mangledNames() {
    #expect(_mangledTypeName(Named.self).flatMap(_typeByName) == Named.self)
  }

  @Test func zeroedValues() throws {
    enum Colour: String, Decodable { case red, green }
    #expect(try PlaceholderDecoder().decode(Colour.self) == .red)
  }

  @Test func smallStrings() {
    #expect(SmallString.isAvailable)
    #expect(SmallString("fifteen letters")?.count == 15)
    #expect(SmallString("sixteen letters!") == nil && SmallString("é") == nil)
  }

  @Test func uuids() throws {
    let uuid = UUID()
    #expect(FoundationUUID.isType(UUID.self))
    let bytes = try StateCodec<UUID>.codable().encode(uuid)
    #expect(try bytes == StateCodec<String>.codable().encode(uuid.uuidString))
  }

  @Test func jobsAndContinuations() {
    #expect(MemoryLayout<UnownedJob>.size == MemoryLayout<UInt>.size)
    let size = unsafe MemoryLayout<UnsafeContinuation<Void, Never>>.size
    #expect(size == MemoryLayout<UInt>.size)
  }
}
