import Foundation
import Testing

@testable import CycladesActors

@Suite struct ValueSemanticsTests {
  private final class Object { struct Nested { var text: String } }
  private protocol Event {}

  private struct Numbers {
    var a: Int8, b: UInt64, c: Int128, d: Float?, e: Duration, f: Range<Int>
  }
  private struct Library { var a: UUID, b: [Date: Data], c: URL?, d: Decimal, e: Set<Locale> }
  private struct Collections {
    var a: [String: String], b: DurableDictionary<UUID, DurableArray<UUID>>
  }
  private struct Triple<A: Hashable, B, C> {
    struct Inner<D> { var a: [A: B], c: C, d: D }
    var inner: Inner<Character>
  }
  private indirect enum Tree {
    case empty
    case labelled(userName: String, userNameCount: Int, otherUser: Bool, name: Tree)
    case node([Tree], Tree?, Tree, Triple<Int, Int, Object.Nested>)
  }

  private enum Rare { case text(String), object(userName: Int, userObject: [Object?]) }
  private struct Closure { var run: () -> Void }
  private struct Existential { var event: any Event }
  private struct Anything { var value: any Sendable }
  private struct Failure { var error: any Error }
  private struct Erased { var key: AnyHashable }
  private struct Weak { weak var object: Object? }
  @safe private struct Pointer { var address: Unmanaged<Object> }
  private struct Argument { var triple: Triple<Int, Rare, Int> }
  private struct Bridged { var text: NSMutableString }
  private struct Associated<Base: Sequence> { var iterator: Base.Iterator }

  @Test func onlyStructsEnumsAndTuplesAreValues() {
    let values: [Any.Type] = [
      Int.self, [String: Int?].self, Numbers.self, Library.self, Collections.self, [Tree].self,
      Triple<Int, Tree, Date>.Inner<Int>.self,
    ]
    for type in values { #expect(ValueSemantics.hold(for: type), "\(type)") }
    let others: [Any.Type] = [
      Object.self, [Int: Rare?].self, Closure.self, Existential.self, Anything.self, Failure.self,
      Erased.self, Weak.self, Pointer.self, Argument.self, Bridged.self, Associated<[Int]>.self,
      Triple<Int, Int, Int>.Inner<Object>.self, [any Event].self,
    ]
    for type in others { #expect(!ValueSemantics.hold(for: type), "\(type)") }
  }
}
