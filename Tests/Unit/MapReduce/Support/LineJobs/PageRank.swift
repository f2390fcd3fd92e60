import CycladesReplication

@testable import CycladesMapReduce

/// Computes PageRank (Page and Brin 1998) over lines of "page TAB rank TAB link link …".
///
/// Each round divides a page's rank equally among its links. The output is the next round's input.
struct PageRank: ReducingJob {
  /// `pagerank`
  static let name = "pagerank"
  /// The damping factor: the share of a rank that comes from links.
  private static let damping = 0.85

  /// Takes no arguments.
  init(arguments: [String]) throws {
    guard arguments.isEmpty else {
      throw MapReduceError(.usage, "pagerank takes no arguments, not '\(arguments[0])'")
    }
  }

  /// Emits the page's links under itself, and a share of its rank under every page it links to.
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, ByteString>) throws {
    if line.isBlank { return }
    try line.withFields(separatedBy: UInt8(ascii: "\t")) { page in
      guard let rank = Double(page.text(1)), rank.isFinite else {
        throw MapReduceError(
          .job,
          "field 1 has \(page.excerpt(1)), which is not a rank; expected 'page TAB rank TAB "
            + "links'")
      }
      guard (0..<page.count).dropFirst(3).allSatisfy({ page[$0].isEmpty }) else {
        throw MapReduceError(.job, "the links are separated by tabs; separate them by spaces")
      }
      // Page names are bytes in any encoding.
      let links = page[2].copied()
      output.emit(page[0], ByteString([UInt8(ascii: "=")] + links))
      let linked = links.split(separator: UInt8(ascii: " "))
      let share = ByteString(Array("\(rank / Double(linked.count))".utf8))
      for link in linked { output.emit(ByteString(Array(link)), share) }
    }
  }

  /// Adds up the shares.
  func reduce(
    _ page: ByteString, _ values: inout Values<ByteString>, into output: inout ReduceOutput
  ) throws {
    var (shares, links) = (0.0, ArraySlice<UInt8>())
    var isListed = false
    while let value = try values.next()?.bytes {
      if value.first == UInt8(ascii: "=") {
        guard !isListed else {
          throw MapReduceError(
            .input,
            "page \(page.bytes.excerpt()) is on more than one line"
          )
        }
        (links, isListed) = (value.dropFirst(), true)
      } else {
        shares += Double(String(decoding: value, as: UTF8.self)) ?? 0
      }
    }
    let rank = "\(1 - PageRank.damping + PageRank.damping * shares)\t"
    output.emit(ByteString(Array(rank.utf8) + links))
  }
}
