import CycladesState
import Foundation
import Testing

@testable import CycladesTools

@Suite struct ExportedValueTests {
  private func json(_ value: some Codable & Sendable) throws -> String {
    var text = JSONText()
    text.append(EncodedValue(bytes: SmallBytes(try StateCodec.codable().encode(value))))
    return String(decoding: text.bytes, as: UTF8.self)
  }

  @Test func decimalsAreExactNumbers() throws {
    let amounts = ["0", "1.25", "-0.001", "1200", "123456789012345678901234567890.12345678"]
    let state = ["prices": amounts.map { Decimal(string: $0)! } + [.nan]]
    #expect(try json(state) == #"{"prices":[\#(amounts.joined(separator: ",")),"nan"]}"#)
  }

  @Test func aRecordThatResemblesADecimalStaysARecord() throws {
    let record = ["length": 1, "exponent": 2, "mantissa": 3, "isCompact": 4, "isNegative": 5]
    #expect(try JSONDecoder().decode([String: Int].self, from: Data(json(record).utf8)) == record)
  }
}
