internal import CCycladesRESP
internal import CCycladesTable
internal import CycladesStateMachine

// The fast path for GET and plain SET, which are most of all traffic, and prefetching for batches.

extension StoreShard {
  static let getCode = Command.named(Array("get".utf8).rawSpan)!.code
  static let getManyCode = Command.named(Array("mget".utf8).rawSpan)!.code
  static let setManyCode = Command.named(Array("mset".utf8).rawSpan)!.code
  static let setCode = Command.named(Array("set".utf8).rawSpan)!.code

  /// Executes a GET, or a SET without options, as the handlers would, but without building an
  /// argument list. Returns false, with no effect, for any other command and for one that must be
  /// rejected.
  func performPlain(
    _ bytes: RawSpan, mayWrite: Bool, isFull: @autoclosure () -> Bool, _ reply: inout Reply
  ) -> Bool {
    var command = cyc_packed_short()
    let isShort = unsafe bytes.withUnsafeBytes { raw in
      unsafe cyc_packed_decode_short(
        raw.baseAddress?.assumingMemoryBound(to: UInt8.self), raw.count, &command)
    }
    guard isShort else { return false }
    let key = bytes.part(command.first)
    if command.header.code == Self.getCode, command.header.count == 1 {
      let isRESP3 = command.header.flags & UInt8(CYC_PACKED_RESP3) != 0
      if shard.needsLookups { shard.lookUp(key, reads: true, writes: false) }
      _ = shard.appendValue(of: key, isRESP3 ? .v3 : .v2, &reply)
      return true
    }
    guard command.header.code == Self.setCode, command.header.count == 2, mayWrite, !isFull(),
      Int(command.second.length) <= shard.valueBytesMax, key.byteCount <= StoreLimits.keyBytesMax
    else { return false }
    if shard.needsLookups { shard.lookUp(key, reads: false, writes: true) }
    shard.table.put(key, bytes.part(command.second), deadline: nil)
    shard.notify(.string, "set", key)
    reply.appendOK()
    return true
  }
}

extension StoreShard: WarmingMachine {
  private static let keysPerCall = 64

  /// Prefetches the table entry of each command's first argument, which is usually a key, or of a
  /// script's first key.
  package func warm(_ commands: RawSpan) {
    unsafe withUnsafeTemporaryAllocation(of: cyc_table_key.self, capacity: Self.keysPerCall) {
      keys in
      var count = 0
      _ = SizedItems.forEach(commands) { tagged in
        let command = ConnectionTag.removed(from: tagged)
        let isScript = PackedCommand.code(of: command) == PackedCommand.scriptContextCode
        unsafe command.withUnsafeBytes { raw in
          guard let base = unsafe raw.baseAddress?.assumingMemoryBound(to: UInt8.self) else {
            return
          }
          var key = unsafe cyc_packed_argument(base, raw.count, isScript ? 1 : 0)
          if isScript {
            let call = key
            key = unsafe cyc_packed_argument(base + Int(call.offset), Int(call.length), 2)
            key.offset += call.offset
          }
          guard key.length > 0 else { return }
          unsafe keys.initializeElement(
            at: count, to: cyc_table_key(bytes: base + Int(key.offset), length: key.length))
          count += 1
        }
        guard count == Self.keysPerCall else { return }
        unsafe shard.table.prefetch(UnsafeBufferPointer(rebasing: keys[..<count]))
        count = 0
      }
      unsafe shard.table.prefetch(UnsafeBufferPointer(rebasing: keys[..<count]))
    }
  }
}

extension RawSpan {
  /// The bytes of an argument, which must lie inside.
  @_lifetime(copy self)
  fileprivate func part(_ argument: cyc_resp_argument) -> RawSpan {
    let start = Int(argument.offset)
    return extracting(start..<start + Int(argument.length))
  }
}

extension StoreShard {
  /// Tunes the process' allocator for a store. Without it, the allocator may stall for hundreds of
  /// milliseconds after millions of keys were removed, and while it returns memory to the system.
  ///
  /// Call it once, early, in a program that mainly runs a store. It affects the whole process.
  public static func tuneAllocator() { cyc_table_tune_allocator() }

  /// Runs `body` with leaves of trees that this thread splits at a smaller size, for simulations.
  package static func withLeaves<Result>(of byteCount: Int, _ body: () throws -> Result) rethrows
    -> Result
  {
    cyc_tree_limit_leaves(UInt32(byteCount))
    defer { cyc_tree_limit_leaves(0) }
    return try body()
  }
}
