import Testing

@testable import CycladesTransport

@Suite("Guarded values", .timeLimit(.minutes(1)))
struct GuardedTests {
  private final class Witness {}

  @Test("changed in place, and gone with what guards it")
  func owned() {
    weak var witness: Witness?
    do {
      let values = Guarded([Witness()])
      witness = values.value[0]
      values.value.append(Witness())
      #expect(values.value.count == 2 && witness != nil)
    }
    #expect(witness == nil)
  }

  @Test("neither read nor changed while it is changed")
  func exclusive() async {
    await #expect(processExitsWith: .failure) {
      let numbers = Guarded([1, 2])
      numbers.value.removeAll { numbers.value.count > $0 }
    }
    await #expect(processExitsWith: .failure) {
      let numbers = Guarded([1, 2])
      numbers.value.removeAll {
        numbers.value[0] = $0
        return false
      }
    }
  }
}
