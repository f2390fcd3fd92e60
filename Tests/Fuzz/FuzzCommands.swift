/// One input of libFuzzer: commands for a shard, as `FuzzedShard` reads them.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzCommands(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  var shard = FuzzedShard(Array(UnsafeBufferPointer(start: start, count: count)))
  if let flaw = shard.run() { fatalError(flaw) }
  return 0
}
