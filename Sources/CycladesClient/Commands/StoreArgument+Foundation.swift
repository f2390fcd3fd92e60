public import FoundationEssentials

extension Data: StoreArgument {
  /// Appends the bytes.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: self) }
}

extension UUID: StoreArgument {
  /// Appends `uuidString`, which is in upper case.
  public func append(to bytes: inout [UInt8]) { uuidString.append(to: &bytes) }
}
