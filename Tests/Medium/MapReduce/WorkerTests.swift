import Glibc
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

extension WorkerTests {
  @Test("a worker killed at any point changes nothing", arguments: [1, 9, 18, 19])
  func killed(mapsDone: Int) throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration(folder, workers: 0)
    let expected = try run(configuration)
    configuration.workers = 2
    configuration.faultInjections = [
      FaultInjection(worker: 1, mapsDone: min(mapsDone, expected.summary.mapTasks), signal: SIGKILL)
    ]
    // On a busy machine the first worker may be done before the second one has joined.
    var lost = 0
    for _ in 0..<5 where lost == 0 {
      let result = try run(configuration)
      #expect(result.parts == expected.parts)
      lost = result.summary.workersLost
    }
    #expect(lost == 1)
  }

  @Test("one process, one worker and many give the same bytes")
  func sameBytes() throws {
    let folder = try TemporaryFolder()
    let expected = try run(configuration(folder, workers: 0))
    #expect(try outputLines(folder.file("out")) == coreutilsWordCount("'\(folder.file("text"))'"))
    for workers in [1, 2, 3] {
      var configuration = try configuration(folder, workers: workers)
      // On a busy machine a worker may be slow, or silent.
      configuration.backups = false
      configuration.timeout = .seconds(60)
      let result = try run(configuration)
      #expect(result.parts == expected.parts)
      #expect(result.summary.mapAttempts == result.summary.mapTasks)
      #expect(result.summary.pairs == expected.summary.pairs)
      // In one process a thread folds the pairs of all its splits before it writes any.
      #expect(result.summary.shuffledBytes >= expected.summary.shuffledBytes)
    }
  }
}
