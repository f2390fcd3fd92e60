#if ServiceLifecycle
  public import ServiceLifecycle

  // Only with the package trait "ServiceLifecycle".

  /// A replica as a service: `run` returns on graceful shutdown, and throws if the replica fails.
  ///
  /// List it in the service group before its users, because services shut down in reverse order.
  extension Replica: Service {}
#endif
