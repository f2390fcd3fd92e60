// Fuzzes what a client reads from a server. client.sh builds it.
//
// The first byte of an input says in what pieces the others arrive. Cut or not, the same bytes must be
// the same replies, up to the same violation if there is one.

@testable import CycladesClient

/// Tries one input of libFuzzer's.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let input = unsafe Array(UnsafeBufferPointer(start: start, count: count))
  guard let first = input.first else { return 0 }
  let whole = replies(input.dropFirst(), inPiecesOf: input.count)
  let cut = replies(input.dropFirst(), inPiecesOf: Int(first % 16) + 1)
  precondition(cut.violation == whole.violation, "a violation depends on how bytes arrive")
  // What stands before a violation is told only if it arrived by itself.
  precondition(cut.items.starts(with: whole.items), "replies depend on how bytes arrive")
  precondition(whole.violation != nil || cut.items.count == whole.items.count)
  return 0
}

private func replies(
  _ bytes: ArraySlice<UInt8>, inPiecesOf size: Int
) -> (items: [String], violation: ReplyParser.Violation?) {
  var parser = ReplyParser()
  // As text, in which a number that is none equals itself.
  var items: [String] = []
  for start in stride(from: bytes.startIndex, to: bytes.endIndex, by: size) {
    let piece = Array(bytes[start..<min(start + size, bytes.endIndex)])
    do throws(ReplyParser.Violation) {
      items += try unsafe parser.take(piece.span.bytes).map { "\($0)" }
    } catch {
      return (items, error)
    }
  }
  return (items, nil)
}
