import CycladesTransport
import Glibc

/// Writes a line to standard error with a single unbuffered write.
func printToStandardError(_ line: String) { writeAll(line + "\n", to: STDERR_FILENO) }
