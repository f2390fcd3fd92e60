import CycladesReplication
import CycladesTransport

extension SharedHost {
  func write(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void
  ) {
    if share.has(group) {
      return unsafe host.write(group, context, byteCount: byteCount, encode)
    }
    unsafe outgoing[share.owner(of: group)].commands.append(
      group, context, isWrite: true, byteCount: byteCount, encode)
  }

  /// Buffers cannot be shared with another reactor, so its arguments are copied.
  func keep(_ argument: RawSpan, for group: UInt32) -> Bytes? {
    share.has(group) ? host.keep(argument, for: group) : nil
  }

  func write(_ group: UInt32, _ context: RequestContext, _ command: KeptCommand) {
    host.write(group, context, command)
  }

  func read(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void
  ) {
    if share.has(group) {
      return unsafe host.read(group, context, byteCount: byteCount, encode)
    }
    unsafe outgoing[share.owner(of: group)].commands.append(
      group, context, isWrite: false, byteCount: byteCount, encode)
  }
}
