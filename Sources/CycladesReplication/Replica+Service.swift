#if ServiceLifecycle
  public import ServiceLifecycle

  // Only with the package trait "ServiceLifecycle".

  /// A replica as a service: `run` ends with a graceful shutdown, and throws when the replica fails.
  ///
  /// Give it to a service group before everything that uses it: services are shut down last first.
  extension Replica: Service {}
#endif
