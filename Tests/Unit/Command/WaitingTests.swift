import Testing

@testable import CycladesCommand
@testable import CycladesTools

@Suite("Waiting for others", .timeLimit(.minutes(1)))
struct WaitingTests {
  private struct NoAnswer: Error {}

  @Test("a question without an answer is asked again, until the time is over")
  func retry() async throws {
    var questions = 0
    let answer = try await retrying {
      questions += 1
      guard questions == 3 else { throw NoAnswer() }
      return 42
    }
    #expect(answer == 42 && questions == 3)
    await #expect(throws: NoAnswer.self) {
      try await retrying(for: .milliseconds(300)) { throw NoAnswer() }
    }
  }

  @Test("what a thread makes is taken in order, then its end or its failure")
  func producer() throws {
    let whole = BackgroundProducer<Int> { pass in for number in 1...3 { pass(number) } }
    #expect(try [whole.take(), whole.take(), whole.take(), whole.take()] == [1, 2, 3, nil])
    let broken = BackgroundProducer<Int> { pass in
      pass(1)
      throw NoAnswer()
    }
    #expect(try broken.take() == 1)
    #expect(throws: NoAnswer.self) { try broken.take() }
  }
}
