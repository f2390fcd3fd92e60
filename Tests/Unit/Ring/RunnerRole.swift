import Glibc
import Testing

/// Tests that go wrong on purpose, for `Tests/Runner/test_runner.py`.
@Suite(.enabled(if: unsafe getenv("CYCLADES_TEST_RUNNER") != nil))
struct RunnerRole {
  @Test func passesFirst() {}

  @Test func fails() { #expect(Int("4") == 5, "a planted failure") }

  @Test func crashes() { fatalError("a planted crash") }

  @Test func hangs() {
    guard let path = unsafe getenv("CYCLADES_TEST_RUNNER"), let file = unsafe fopen(path, "w")
    else { return }
    unsafe fputs("\(getpid())\n", file)
    unsafe fclose(file)
    while true { sleep(1) }
  }

  @Test(.disabled("a planted reason")) func isSkipped() {}

  @Test func passesLast() {}
}
