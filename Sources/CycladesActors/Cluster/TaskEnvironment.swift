/// Where a cluster's own tasks run, and how they wait. A simulation replaces both.
package struct TaskEnvironment: Sendable {
  private let executor: (any TaskExecutor)?
  let sleep: @Sendable (Duration) async -> Void

  static let system = TaskEnvironment(executor: nil) { try? await Task.sleep(for: $0) }

  package init(executor: (any TaskExecutor)?, sleep: @escaping @Sendable (Duration) async -> Void) {
    self.executor = executor
    self.sleep = sleep
  }

  @discardableResult func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
    Task.detached(executorPreference: executor, operation: body)
  }
}
