import Glibc

/// Runs `body` with a separate stack for signal handlers, without which none could report a stack
/// overflow of this thread.
func withSignalStack(_ body: () -> Void) {
  let size = 256 << 10
  let memory = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 16)
  var stack = unsafe stack_t(ss_sp: memory, ss_flags: 0, ss_size: size)
  var replaced = unsafe stack_t()
  unsafe sigaltstack(&stack, &replaced)
  body()
  unsafe sigaltstack(&replaced, nil)
  unsafe memory.deallocate()
}
