/// Task scheduling.
extension Coordinator {
  func isIdle(_ worker: Worker) -> Bool { worker.running == nil && !worker.isSuspected }

  /// Whether an unsuspected worker is running the task.
  func isRunning(_ task: TaskID) -> Bool {
    workers.contains { $0.running?.task == task && !$0.isSuspected }
  }

  /// Whether the map has finished, perhaps under an earlier coordinator, and the worker with its
  /// output may still reconnect.
  private func isAwaited(_ map: Int) -> Bool {
    now < awaitsHoldersUntil && maps[map].report != nil && maps[map].copies.isEmpty
  }

  /// Whether the part must be produced: it never was, or the worker that keeps it is suspected or
  /// lost.
  func isMissing(_ partition: Int) -> Bool {
    let part = parts[partition]
    guard keepsParts, part.info != nil else { return part.info == nil }
    return !part.isPublished && !(part.keeper.map { isTrusted($0.worker) } ?? false)
  }

  /// Whether the part is missing and the grace period for its keeper to reconnect is over.
  private func isWanted(_ partition: Int) -> Bool {
    isMissing(partition) && (now >= awaitsHoldersUntil || parts[partition].info == nil)
  }

  func bestCopy(_ map: Int) -> MapSource? {
    maps[map].copies.first { isTrusted($0.worker) }
  }

  mutating func assign(_ effects: inout [CoordinatorEffect]) {
    guard workers.contains(where: isIdle), parts.indices.contains(where: isWanted) else { return }
    var waiting = maps.indices.filter { bestCopy($0) == nil }
    let mapsAreDone = waiting.isEmpty
    waiting.removeAll { isRunning(.map($0)) || isAwaited($0) }
    var tasks = waiting.map { TaskID.map($0) }
    if mapsAreDone {
      tasks = parts.indices
        .filter { isWanted($0) && !isRunning(.reduce($0)) }.map { TaskID.reduce($0) }
    }
    for index in workers.indices where isIdle(workers[index]) {
      if tasks.isEmpty {
        guard let task = straggler(mapsAreDone) else { return }
        guard mayDo(task, workers[index]) else { continue }
        start(task, on: index, &effects)
      } else if let next = tasks.firstIndex(where: { isExpected($0, at: index) })
        ?? tasks.firstIndex(where: { mayDo($0, workers[index]) })
      {
        start(tasks.remove(at: next), on: index, &effects)
      }
    }
  }

  /// Whether a worker may get a task. A worker whose output of a map was unreachable does not get
  /// that map again while there is an alternative.
  func mayDo(_ task: TaskID, _ worker: Worker) -> Bool {
    guard case .map(let map) = task, maps[map].unreachable.contains(worker.id) else { return true }
    return workers.allSatisfy { $0.isSuspected || maps[map].unreachable.contains($0.id) }
  }

  /// Whether the task's blocks would have been pushed to this worker.
  private func isExpected(_ task: TaskID, at worker: Int) -> Bool {
    if case .reduce(let partition) = task { partition % workers.count == worker } else { false }
  }

  /// Picks a straggler for speculative execution: a task that runs on one worker and has taken more
  /// than twice the median of its kind.
  ///
  /// Maps that already have an output are excluded, because a new attempt would replace it on its
  /// worker.
  private func straggler(_ mapsAreDone: Bool) -> TaskID? {
    guard backups else { return nil }
    let slow = workers.filter { worker in
      guard let running = worker.running, !worker.isSuspected else { return false }
      switch running.task {
      case .map(let map): guard bestCopy(map) == nil else { return false }
      // A reduce needs every map's output, and one may have been lost.
      case .reduce: guard mapsAreDone else { return false }
      }
      let times = if case .map = running.task { mapTimes } else { reduceTimes }
      guard times.count >= Coordinator.leastSamples else { return false }
      let limit = max(Coordinator.leastTime, times[times.count / 2] * 2)
      return now - worker.startedAt > limit
        && !workers.contains { $0.id != worker.id && $0.running?.task == running.task }
    }
    return slow.min { ($0.startedAt, $0.id) < ($1.startedAt, $1.id) }?.running?.task
  }

  /// The number of finished attempts that a median needs, and the running time in milliseconds
  /// below which a backup attempt costs more than it saves.
  private static let leastSamples = 2
  private static let leastTime: UInt64 = 200

  private mutating func start(
    _ task: TaskID, on index: Int, _ effects: inout [CoordinatorEffect]
  ) {
    let id = workers[index].id
    let attempt: Int
    switch task {
    case .map(let map):
      attempt = maps[map].attempts
      maps[map].attempts += 1
      summary.mapAttempts += 1
      effects.append(.runMap(id, map: map, attempt: attempt))
    case .reduce(let partition):
      attempt = parts[partition].attempts
      parts[partition].attempts += 1
      summary.reduceAttempts += 1
      effects.append(
        .runReduce(
          id, partition: partition, attempt: attempt, sources: maps.indices.compactMap(bestCopy)))
    }
    workers[index].running = Attempt(task: task, number: attempt)
    workers[index].startedAt = now
  }
}
