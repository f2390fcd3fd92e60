import CCycladesTesting
import Dispatch
import Glibc
import Logging

@testable import CycladesMapReduce

/// A folder under the system's temporary one, removed with its last reference.
final class TemporaryFolder {
  let path: String

  init() throws {
    var template = Array("/tmp/cyclades-mapreduce-XXXXXX".utf8CString)
    guard unsafe mkdtemp(&template) != nil else { throw TestFailure("mkdtemp failed") }
    path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }

  deinit { _ = try? shell("rm -rf '\(path)'") }

  func file(_ name: String) -> String { "\(path)/\(name)" }

  /// Writes a file and returns its path.
  @discardableResult func write(_ name: String, _ bytes: some Sequence<UInt8>) throws -> String {
    let path = file(name)
    let stream = unsafe fopen(path, "w")
    guard let stream = unsafe stream else { throw TestFailure("cannot write \(path)") }
    let bytes = Array(bytes)
    unsafe fwrite(bytes, 1, bytes.count, stream)
    unsafe fclose(stream)
    return path
  }

  @discardableResult func write(_ name: String, _ text: String) throws -> String {
    try write(name, text.utf8)
  }
}

struct TestFailure: Error, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}

/// Runs a shell command in the C locale and returns what it printed.
func shell(_ command: String) throws -> [UInt8] {
  // The threads that tests run on block signals, and a command would inherit that.
  var (none, before) = (sigset_t(), sigset_t())
  unsafe sigemptyset(&none)
  unsafe pthread_sigmask(SIG_SETMASK, &none, &before)
  defer { unsafe pthread_sigmask(SIG_SETMASK, &before, nil) }
  let stream = unsafe popen("LC_ALL=C; export LC_ALL; \(command)", "r")
  guard let stream = unsafe stream else { throw TestFailure("popen failed") }
  var output: [UInt8] = []
  var buffer = [UInt8](repeating: 0, count: 1 << 16)
  while true {
    let count = unsafe fread(&buffer, 1, buffer.count, stream)
    if count == 0 { break }
    output += buffer[..<count]
  }
  unsafe pclose(stream)
  return output
}

/// Whether a sanitizer watches this build: it takes the place of the `malloc` that counts.
let isSanitized = cyc_testing_allocations() < 0

/// Seeds of random cases. A sanitizer, which takes many times as long, gets a quarter of them: it looks
/// for what the first cases show as well, and not for wrong answers.
func seeds<Seed: FixedWidthInteger>(_ count: Seed) -> Range<Seed> {
  0..<(isSanitized ? max(1, count / 4) : count)
}

/// Starts a shell command and leaves it to itself; its process, to be waited for.
func background(_ command: String) throws -> pid_t {
  let words: [UnsafeMutablePointer<CChar>?] =
    unsafe ["/bin/sh", "-c", command].map { (word: String) in unsafe strdup(word) } + [nil]
  defer { unsafe words.forEach { unsafe free($0) } }
  var process: pid_t = 0
  guard unsafe posix_spawn(&process, "/bin/sh", nil, nil, words, environ) == 0 else {
    throw TestFailure("cannot start \(command)")
  }
  return process
}

/// Runs what blocks its thread on one that may be blocked: the tasks of a ledger need those of tests.
func blocking<Value: Sendable>(
  _ body: @escaping @Sendable () throws -> Value
) async throws -> Value {
  try await withCheckedThrowingContinuation { continuation in
    DispatchQueue.global().async { continuation.resume(with: Result { try body() }) }
  }
}

/// All lines of all parts, sorted: the job's answer, whatever the number of parts.
func outputLines(_ folder: String) throws -> [UInt8] {
  try shell("cat '\(folder)'/part-* | sort")
}

/// Writes 80 MB of lines in no order, which do not fit into 64 MiB. They are long, since each of them
/// costs a debug build time.
func writeLongLines(to path: String) throws {
  let program = #"{ srand(1); for (i = 0; i < 80000; i++) printf "%.12f %986d\n", rand(), i }"#
  _ = try shell("awk 'BEGIN \(program)' > '\(path)'")
}

/// Words for a shell. The folder also has links to these files, which a job does not read again.
let licenceFiles = "$(find /usr/share/common-licenses -type f | sort)"

/// What coreutils count, as `word TAB count`, sorted. `tr` makes an empty word of leading white
/// space; it is no word and filtered out.
func coreutilsWordCount(_ files: String) throws -> [UInt8] {
  try shell(
    "cat \(files) | tr -s '[:space:]' '\\n' | grep -a -v '^$' | sort | uniq -c"
      + " | sed -E 's/^ *([0-9]+) (.*)$/\\2\\t\\1/' | sort")
}

let quiet = Logger(label: "tests") { _ in SwiftLogNoOpLogHandler() }

extension JobConfiguration {
  func with(_ change: (inout JobConfiguration) -> Void) -> JobConfiguration {
    var copy = self
    change(&copy)
    return copy
  }
}
