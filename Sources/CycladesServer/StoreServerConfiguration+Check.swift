extension StoreServerConfiguration {
  /// Validates the settings without starting a server, for the command line.
  package func check() throws(ServerError) { try validate() }
}
