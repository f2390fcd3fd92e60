internal import CCycladesRows
import Glibc

/// Converts text to UTF-8 with iconv.
@safe final class TranscodedStream: InputStream {
  private let source: any InputStream
  private let converter: Converter
  private let name: String
  private let encoding: String
  /// The bytes that are not converted yet, and their offset in the source.
  private var input: [UInt8] = []
  private var offset = 0
  private var output: [UInt8] = []
  private var delivered = 0

  init(_ source: any InputStream, from encoding: String, name: String) throws {
    self.source = source
    self.name = name
    self.encoding = encoding
    converter = try Converter(encoding)
  }

  static func isUTF8(_ encoding: String) -> Bool {
    ["utf-8", "utf8", "utf-8-sig"].contains(encoding.lowercased())
  }

  func read(into start: UnsafeMutableRawPointer, count: Int, at _: Int) throws -> Int {
    while delivered == output.count {
      let more = try source.append(to: &input, count: 64 << 10, at: offset + input.count)
      if input.isEmpty {
        (output, delivered) = (converter.convert([]).text, 0)
        break
      }
      let (text, used, isValid) = converter.convert(input)
      offset += used
      guard isValid, more else {
        throw MapReduceError(
          .input, "input '\(name)' is not valid \(encoding) at byte \(offset); check --encoding")
      }
      input.removeFirst(used)
      (output, delivered) = (text, 0)
    }
    let taken = unsafe output.copy(from: delivered, to: start, atMost: count)
    delivered += taken
    return taken
  }

  func finish() throws { try source.finish() }

  @safe private final class Converter {
    private let raw: iconv_t

    init(_ encoding: String) throws {
      // Python's spelling of a name that iconv has without the hyphen.
      let known = encoding.lowercased() == "latin-1" ? "latin1" : encoding
      guard let raw = unsafe iconv_open("UTF-8", known), Int(bitPattern: raw) != -1 else {
        throw MapReduceError(.usage, "unknown encoding '\(encoding)'; 'iconv -l' lists the names")
      }
      unsafe self.raw = raw
    }

    deinit { unsafe iconv_close(raw) }

    /// Converts up to the first character that is invalid or incomplete. Without bytes, it returns
    /// the letter that some encodings hold back for an accent.
    func convert(_ bytes: [UInt8]) -> (text: [UInt8], used: Int, isValid: Bool) {
      var (left, isValid) = (bytes.count, true)
      let text = unsafe [UInt8](unsafeUninitializedCapacity: 4 * left + 16) { room, filled in
        var to = unsafe UnsafeMutableRawPointer(room.baseAddress)?.assumingMemoryBound(
          to: CChar.self)
        var free = room.count
        unsafe bytes.withUnsafeBytes {
          var from = unsafe UnsafeMutableRawPointer(mutating: bytes.isEmpty ? nil : $0.baseAddress)?
            .assumingMemoryBound(to: CChar.self)
          isValid = unsafe iconv(raw, &from, &left, &to, &free) != -1 || errno != EILSEQ
        }
        filled = room.count - free
      }
      return (text, bytes.count - left, isValid)
    }
  }
}
