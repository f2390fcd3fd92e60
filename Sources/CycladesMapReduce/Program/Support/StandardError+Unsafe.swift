import Glibc

/// Writes a line to standard error with a single unbuffered write.
func printToStandardError(_ line: String) {
  let bytes = Array("\(line)\n".utf8)
  _ = unsafe write(STDERR_FILENO, bytes, bytes.count)
}
