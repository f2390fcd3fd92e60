internal import CycladesReplication

extension StoreShard: ExpiringMachine {
  package var hasExpiryBacklog: Bool { shard.table.hasExpiredKeys }
}
