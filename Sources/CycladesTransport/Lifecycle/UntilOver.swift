#if ServiceLifecycle
  import ServiceLifecycle
#endif

/// Waits for work that runs on its own threads. Calls `onStop`, possibly more than once, when the
/// task is cancelled or its service group shuts down.
package func untilOver(_ wait: () async -> Void, onStop: @escaping @Sendable () -> Void) async {
  await withTaskCancellationHandler {
    #if ServiceLifecycle
      await withGracefulShutdownHandler(operation: wait, onGracefulShutdown: onStop)
    #else
      await wait()
    #endif
  } onCancel: {
    onStop()
  }
}
