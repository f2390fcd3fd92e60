#if ServiceLifecycle
  import ServiceLifecycle
#endif

/// Waits for something that runs on threads of its own, and calls `onStop`, perhaps more than once, when that is to
/// end: when the task is cancelled, or its service group shuts down.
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
