#if PCRE
  internal import CCycladesPCRE2
#endif

/// The parameters of `grep -E` and `grep -i`.
package struct GrepPattern: JobStep {
  package static let name = "grep.regex"

  let text: String
  let isLiteral: Bool
  let ignoresCase: Bool

  /// Whether it has what GNU grep takes for the edge of a word, and PCRE2 for a bracket.
  fileprivate var hasWordEdges: Bool {
    !isLiteral && ["\\<", "\\>"].contains(where: text.replacing("\\\\", with: "").contains)
  }

  package init(_ text: String, isLiteral: Bool, ignoresCase: Bool) {
    (self.text, self.isLiteral, self.ignoresCase) = (text, isLiteral, ignoresCase)
  }
}

/// Counts each line that matches a regular expression.
struct RegexGrep: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = GrepPattern.name
  static let columns = Grep.columns

  private let matcher: Matcher

  init(arguments: [String]) throws {
    let pattern = try GrepPattern(arguments: arguments)
    guard !pattern.hasWordEdges else {
      throw MapReduceError(
        .usage, #"grep: \< and \> have two meanings; write \b for the edge of a word, or < and >"#)
    }
    matcher = try Matcher(pattern)
  }

  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) throws {
    if try matcher.matches(line) { output.emit(line, 1) }
  }
}

#if PCRE
  @safe private final class Matcher {
    private let code: OpaquePointer
    private let data = unsafe pcre2_match_data_create_8(1, nil)

    init(_ pattern: GrepPattern) throws {
      let options =
        PCRE2_UTF | PCRE2_MATCH_INVALID_UTF | (pattern.isLiteral ? PCRE2_LITERAL : PCRE2_UCP)
        | (pattern.ignoresCase ? PCRE2_CASELESS : 0)
      var (error, offset) = (Int32(0), 0)
      guard
        let code = unsafe pcre2_compile_8(
          pattern.text, pattern.text.utf8.count, options, &error, &offset, nil)
      else {
        unsafe pcre2_match_data_free_8(data)
        throw MapReduceError(
          .usage, "grep: invalid regular expression at byte \(offset): \(Self.message(error))")
      }
      unsafe self.code = code
      // Where compiling is not allowed, the interpreter gives the same results.
      unsafe pcre2_jit_compile_8(code, PCRE2_JIT_COMPLETE)
    }

    deinit {
      unsafe pcre2_match_data_free_8(data)
      unsafe pcre2_code_free_8(code)
    }

    func matches(_ line: RawSpan) throws -> Bool {
      var result = match(line, 0)
      if result == PCRE2_ERROR_JIT_STACKLIMIT { result = match(line, PCRE2_NO_JIT) }
      guard result >= 0 || result == PCRE2_ERROR_NOMATCH else {
        throw MapReduceError(.job, "grep: \(Self.message(result)); simplify the regular expression")
      }
      return result >= 0
    }

    private func match(_ line: RawSpan, _ options: UInt32) -> Int32 {
      guard !line.isEmpty else { return unsafe pcre2_match_8(code, "", 0, 0, options, data, nil) }
      return unsafe line.withUnsafeBytes {
        unsafe pcre2_match_8(
          code, $0.baseAddress?.assumingMemoryBound(to: UInt8.self), $0.count, 0, options, data, nil
        )
      }
    }

    private static func message(_ error: Int32) -> String {
      var text = [UInt8](repeating: 0, count: 256)
      unsafe pcre2_get_error_message_8(error, &text, text.count)
      return text.prefix { $0 != 0 }.text
    }
  }
#else
  private struct Matcher {
    init(_: GrepPattern) throws {
      throw MapReduceError(.usage, "grep: rebuild this program with the PCRE trait to use -E or -i")
    }

    func matches(_: RawSpan) throws -> Bool { false }
  }
#endif
