import Foundation
import Testing

@testable import CycladesStore

@Suite("Dumps of Redis")
struct RedisDumpTests {
  private static func lines(_ text: String) -> [UInt8] {
    [UInt8](Data(base64Encoded: text, options: .ignoreUnknownCharacters)!)
  }

  /// The same keys, saved by Redis 6.2 and by 8.8, which keep small collections in different forms.
  private static let dumps = [
    "6.2": lines(
      """
      UkVESVMwMDA5+glyZWRpcy12ZXIFNi4yLjb6CnJlZGlzLWJpdHPAQPoFY3RpbWXCgjYra/oIdXNlZC1tZW3CoGMNAPoMYW9mLXBy
      ZWFtYmxlwAD+APsIAQAGbnVtYmVywTkwDgRsaXN0AcNATUCPBI8AAABDIAMfDgAA8QL+DQP+fwP+/wPAAPAEwP9/BMAAgATw//9/
      BfAFAACABdD/IAoBBuAgLUAADIAKBHRleHQGAAJASGHgPQABYf8NBGhhc2geHgAAABoAAAAEAAAFZmllbGQHBXZhbHVlB/gC/vn/
      DwZzdHJlYW0BEAAAAAAAAAAFAAAAAAAAAAFAQkIAAAAZAAMBAAECAYFhAoFiAgABAgEAAQABAQECAQUBAgEAAQEBAwEEAQUBAAEB
      Ad//AgEBhW90aGVyBoF4AgYB/wMGAAEFZ3JvdXAAAAEAAAAAAAAABQAAAAAAAAAB6AMAAAAAAAADAgNhbm7R7cygogEAAAEAAAAA
      AAAABQAAAAAAAAABBGlkbGXL7cygogEAAAD8e0CUUqMDAAAABGVuZHMBeAwGc29ydGVkISEAAAAeAAAABgAAAWEDBC1pbmYGAWID
      AzEuNQUBYwP0/wsHbnVtYmVycxQEAAAAAwAAAAEAAAACAAAAcBEBAAAEdGV4dMMNJwVzb21lIHPgFgQBbWX/Jk/Kw5AUgi0=
      """),
    "8.8": lines(
      """
      UkVESVMwMDE0+glyZWRpcy12ZXIFOC44LjD6CnJlZGlzLWJpdHPAQPoFY3RpbWXCgzYra/oIdXNlZC1tZW3CuEoPAPoIYW9mLWJh
      c2XAAP4A+wgBAAZudW1iZXLBOTAABHRleHTDDScFc29tZSBz4BYEAW1lEgRsaXN0AQLDQEVAiB+IAAAADgAAAQ0BfwHf/wLQAALx
      /38D8QCAA/L//38E8gUAAIAE8/8gCgEF9CApQAAMgAmEdGV4dAWAAeBIYeA+AAFK/xAEaGFzaBoaAAAABACFZmllbGQGhXZhbHVl
      BgcB3/kC/wsHbnVtYmVycxQEAAAAAwAAAAEAAAACAAAAcBEBAPx7QJRSowMAAAAEZW5kcwF4GwZzdHJlYW0BEAAAAAAAAAAFAAAA
      AAAAAAFAQkIAAAAZAAMBAAECAYFhAoFiAgABAgEAAQABAQECAQUBAgEAAQEBAwEEAQUBAAEBAd//AgEBhW90aGVyBoF4AgYB/wMG
      AAUBAAADAQVncm91cAAAgf//////////AQAAAAAAAAAFAAAAAAAAAAHoAwAAAAAAAAMCA2FubkvwzKCiAQAAS/DMoKIBAAABAAAA
      AAAAAAUAAAAAAAAAAQRpZGxlRPDMoKIBAAD//////////wAAQGRAZAAAABEGc29ydGVkHR0AAAAGAIFhAoQtaW5mBYFiAoMxLjUE
      gWMCAwH//9w2KjSS7BLq
      """),
  ]

  /// The commands that make each key, as text.
  private func keys(of bytes: [UInt8]) throws -> [String: [String]] {
    var dump = try RedisDump(DumpReader(bytes))
    var keys: [String: [String]] = [:]
    while let key = try dump.next() {
      keys[String(decoding: key.name, as: UTF8.self)] = key.commands.map { words in
        words.map { String(decoding: $0, as: UTF8.self) }.joined(separator: " ")
      }
    }
    return keys
  }

  @Test("all types are read, in old and in new forms", arguments: dumps.keys)
  func types(_ version: String) throws {
    // Before Redis 7 it is estimated, as Redis does.
    let read = version == "6.2" ? 0 : -1
    #expect(
      try keys(of: Self.dumps[version]!) == [
        "text": ["SET text some some some some some some some some"],
        "number": ["SET number 12345"],
        "ends": ["SET ends x PXAT 4000000000123"],
        "list": [
          "RPUSH list 0 13 127 -1 -4096 32767 -32768 8388607 -8388608 2147483647 "
            + "-9223372036854775808 text  " + String(repeating: "a", count: 72)
        ],
        "hash": ["HSET hash field value 7 -7"],
        "numbers": ["SADD numbers 1 2 70000"],
        "sorted": ["ZADD sorted -inf a 1.5 b 3 c"],
        "stream": [
          "XADD stream 5-1 a 1 b 2", "XADD stream 5-2 a 3 b 4", "XADD stream 6-0 other x",
          "XSETID stream 6-0 ENTRIESADDED 3 MAXDELETEDID 0-0",
          "XGROUP CREATE stream group 0-0 ENTRIESREAD \(read)",
          "XGROUP CREATECONSUMER stream group ann",
          "XCLAIM stream group ann 0 5-1 TIME 1000 RETRYCOUNT 3 FORCE JUSTID",
          "XGROUP CREATECONSUMER stream group idle",
        ],
      ])
  }

  @Test("a dump says how many changes came before it")
  func replicationOffset() throws {
    let values: [[UInt8]: Int] = [
      [0xc0, 14]: 14, [0xc2, 0, 0, 1, 0]: 65536, [12] + Array("123456789012".utf8): 123_456_789_012,
    ]
    for (value, offset) in values {
      let field = [0xfa, 11] + Array("repl-offset".utf8) + value as [UInt8]
      var dump = try RedisDump(DumpReader(Array("REDIS0004".utf8) + field + [0xff]))
      #expect(try dump.next() == nil)
      #expect(dump.metadata.replicationOffset == offset)
    }
  }

  @Test("commands after the checksum mark an append-only file")
  func appendOnlyFile() {
    let damage = #expect(throws: DumpReader.Damage.self) {
      try keys(of: Self.dumps["6.2"]! + Array("*1\r\n$5\r\nMULTI\r\n".utf8))
    }
    #expect(damage?.kind == .appendOnlyFile)
  }

  @Test("a byte that is not as it was written is found")
  func checksum() throws {
    var sum = RedisChecksum()
    sum.add("123456789".utf8)
    #expect(sum.value == 0xe9c6_d914_c4b8_d9ca)
    let dump = Self.dumps["6.2"]!
    for index in stride(from: 9, to: dump.count, by: 7) {
      var bytes = dump
      bytes[index] ^= 0x10
      #expect(throws: DumpReader.Damage.self) { try keys(of: bytes) }
    }
  }

  @Test(
    "a length that no bytes follow is refused, however large", arguments: [0, 1, 4, 11, 15, 18])
  func lengths(type: UInt8) {
    let length = [0x81, 0x7f] + [UInt8](repeating: 0xff, count: 7)
    for body in [[type] + length, [type, 1, 0x6b] + length] {
      #expect(throws: DumpReader.Damage.self) {
        try keys(of: Array("REDIS0011".utf8) + body)
      }
    }
  }

  /// Without a sum nothing but the forms themselves can be wrong.
  @Test("whatever the bytes are, they are read or refused", arguments: dumps.keys)
  func hostileBytes(_ version: String) {
    var random = SystemRandomNumberGenerator()
    let body = Self.dumps[version]!.dropLast(8) + [UInt8](repeating: 0, count: 8)
    var refusals = 0
    for _ in 0..<3000 {
      var bytes = Array(body)
      for _ in 0..<Int.random(in: 1...4, using: &random) {
        bytes[Int.random(in: 9..<bytes.count, using: &random)] = .random(
          in: 0...255, using: &random)
      }
      do { _ = try keys(of: bytes) } catch { refusals += 1 }
    }
    #expect(refusals > 0)
  }
}
