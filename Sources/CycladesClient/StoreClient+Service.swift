#if ServiceLifecycle
  public import ServiceLifecycle

  // Only with the package trait "ServiceLifecycle".

  extension StoreClient: Service {
    /// Runs until a graceful shutdown or a cancellation, then closes the client.
    ///
    /// List the client in a service group before the services that use it, because services shut
    /// down in reverse order.
    public nonisolated func run() async throws {
      try? await gracefulShutdown()
      await close()
    }
  }
#endif
