#if ServiceLifecycle
  public import ServiceLifecycle

  // Only with the package trait "ServiceLifecycle".

  /// Conformance for a `ServiceGroup`: `run` serves until a graceful shutdown, which completes
  /// pending commands for at most `drainTimeout`.
  extension StoreServer: Service {}
#endif
