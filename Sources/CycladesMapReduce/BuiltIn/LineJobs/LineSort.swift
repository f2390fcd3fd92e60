internal import CycladesReplication

/// `sort --numeric` and `--descending` without `--by`: sorts whole lines, by the number at their
/// start or by their bytes.
package struct LineSort: SortingJob, JobStep {
  package static let name = "sort.lines"
  package static let order = OutputOrder.total
  package static let columns = (key: "line", value: "")

  let isNumeric: Bool
  let isDescending: Bool
  let decimalMark: TableOptions.DecimalMark?

  package init(isNumeric: Bool, isDescending: Bool, decimalMark: TableOptions.DecimalMark?) {
    (self.isNumeric, self.isDescending, self.decimalMark) = (isNumeric, isDescending, decimalMark)
  }

  package func map(_ line: RawSpan, into output: inout Emitter<Line, NoValue>) throws {
    var key = Line(text: line.copied(), isDescending: isDescending)
    if isNumeric {
      let word = Array(key.text.drop(while: \.isBlank).prefix { !$0.isBlank })
      if word.isEmpty { return }
      guard decimalMark != nil || !word.contains(.comma),
        let number = BigDecimal(word, mark: decimalMark?.byte ?? .point)
          ?? BigDecimal(infinity: word.rawSpan)
      else {
        throw MapReduceError(
          .job,
          "the line begins with \(word.excerpt()), which is not a number; see --by for tables, "
            + "and --decimal"
        )
      }
      key.number = number
    }
    output.emit(key, NoValue())
  }

  /// The sort key, the line, and the line's length.
  package struct Line: JobKey {
    var text: [UInt8]
    var isDescending = false
    var number: BigDecimal?

    package func encodeKey(into output: inout ByteWriter) {
      let start = output.used
      if let number { output.appendKey(number) } else { output.appendKey(text.rawSpan) }
      if isDescending { output.invert(from: start) }
      output.append(bytes: text)
      output.append(littleEndian: UInt64(text.count).byteSwapped)
    }

    package static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) {
      output.append(bytes: Line(decodingKey: encoded).text)
    }
  }
}

extension LineSort.Line {
  package init(decodingKey bytes: RawSpan) {
    let end = bytes.byteCount - 8
    self.init(text: bytes.extracting(end - Int(bytes.word(at: end).byteSwapped)..<end).copied())
  }
}
