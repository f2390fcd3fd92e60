// Former names that other modules still use.

package typealias KeyUse = KeyspaceStats

extension StoreShard {
  package var keyUse: KeyspaceStats {
    get { keyspaceStats }
    set { keyspaceStats = newValue }
  }

  package var endBeforeRemains: Int? { endWithLeftoverKeys }

  package func remains(from position: UInt64, count: Int) -> (keys: [[UInt8]], next: UInt64) {
    leftoverKeys(from: position, count: count)
  }
}

extension KeyCounts {
  package var ending: Int { expiring }
}

extension Script {
  package static var areKnown: Bool { isSupported }

  package static func flaw(in source: RawSpan) -> String? { compileError(in: source) }
}
