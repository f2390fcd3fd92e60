#if Macros
  /// Writes the generated members, as source text.
  ///
  /// That includes `Codable`. A macro does not see other extensions, and a hand-written `encode(to:)`
  /// or `CodingKeys` in one must be a redeclaration, not a silent difference between two encodings.
  /// Methods from a protocol extension are no redeclaration, so these defer to them; see `CodingProbe`.
  struct ConformanceWriter {
    private var others: [String] = []
    /// The lines of the four bodies.
    private var fastEncode: [String] = []
    private var fastDecode: [String] = []
    private var encode: [String] = []
    private var decode: [String] = []

    init(_ shape: Shape) {
      switch shape {
      case .rawValue:
        writeRawValue()
        return
      case .structure(let record): writeStruct(record)
      case .enumeration(let cases, let payloads): writeEnum(cases, payloads)
      }
      encode += ["let kind = FastField.kind(of: Self.self)", "FastField.requireFields(kind)"]
    }

    /// They are public, which a less visible type limits to its own level.
    var members: [String] {
      // Inlined, a small type keeps the decoder in registers. A large one would slow its users' builds.
      let inline = fastEncode.count <= 64 ? "@inline(__always) " : ""
      let fastEncode =
        ["if Self.inheritsEncoding { return try FastField.encodeInherited(self, to: &encoder) }"]
        + fastEncode
      let fastDecode = ["if Self.inheritsDecoding { throw FastDecoder.mismatch }"] + fastDecode
      let encode = ["if Self.inheritsEncoding { return try self.encode(to: encoder) }"] + encode
      return others + Self.inheritance + [
        block(
          "\(inline)public func fastEncode(to encoder: inout FastEncoder) throws", fastEncode),
        block("\(inline)public init(fastDecoding decoder: inout FastDecoder) throws", fastDecode),
        block(
          "@_disfavoredOverload public func encode(to encoder: any Swift.Encoder) throws", encode),
        block("private init(decodingMembersFrom decoder: any Swift.Decoder) throws", decode),
      ]
    }

    private static let inheritance = [
      """
      @inline(__always) private static var inheritsEncoding: Swift.Bool {
        FastField.inheritsEncoding(Self.self) { try $0.encode(to: $1) }
      }
      """,
      """
      @inline(__always) public static var inheritsDecoding: Swift.Bool {
        FastField.inheritsDecoding(Self.self) { try Self(from: $0) }
      }
      """,
      """
      @_disfavoredOverload public init(from decoder: any Swift.Decoder) throws {
        do {
          self = try Self.inheritsDecoding ? Self(from: decoder) : Self(decodingMembersFrom: decoder)
        } catch let error where Self.inheritsEncoding && FastField.readsStoredValues(decoder) {
          guard let stored = try? Self(decodingMembersFrom: decoder) else { throw error }
          self = stored
        }
      }
      """,
    ]

    private mutating func writeRawValue() {
      fastEncode = ["try encoder.encode(self.rawValue)"]
      fastDecode = ["self = try FastField.value(rawValue: decoder.decode(RawValue.self))"]
      encode = [
        "var container = encoder.singleValueContainer()", "try container.encode(self.rawValue)",
      ]
      decode = [
        "let rawValue = try decoder.singleValueContainer().decode(RawValue.self)",
        "self = try FastField.value(rawValue: rawValue, at: decoder.codingPath)",
      ]
    }

    private mutating func writeStruct(_ record: Record) {
      others = record.keyDeclaration
      fastEncode = record.fastEncoding
      fastDecode = record.fastDecoding(declaring: "")
      encode = record.encoding(in: "encoder.container(keyedBy: CodingKeys.self)")
      decode = record.decoding(in: "decoder.container(keyedBy: CodingKeys.self)", declaring: "")
    }

    private mutating func writeEnum(_ cases: Record, _ payloads: [Record]) {
      others = ([cases] + payloads).flatMap(\.keyDeclaration)
      fastEncode = ["try encoder.beginRecord(fieldCount: 1)", "switch self {"]
      fastDecode = ["var cases = try decoder.beginRecord()"]
      encode = ["var cases = encoder.container(keyedBy: CodingKeys.self)", "switch self {"]
      decode = [
        "let cases = try decoder.container(keyedBy: CodingKeys.self)",
        "switch try FastField.caseKey(of: Self.self, in: cases) {",
      ]
      for (element, payload) in zip(cases.fields, payloads) {
        let (name, key) = (".`\(element.name)`", element.key.debugDescription)
        let pattern = "case \(name)\(payload.list { "let \($0.variable)" }):"
        let assignment =
          "self = \(name)" + payload.list { ($0.label.map { $0 + ": " } ?? "") + $0.variable }
        let nested = "cases.nestedContainer(keyedBy: \(payload.keyType).self, forKey: \(name))"
        fastEncode += [pattern, "encoder.beginField(\(key))"] + payload.fastEncoding
        fastDecode.append(
          block(
            "if decoder.beginField(\(key), &cases)",
            payload.fastDecoding(declaring: "let ") + [
              "try decoder.end(cases)", assignment, "return",
            ]))
        encode += [pattern] + payload.encoding(in: nested)
        decode += ["case \(name):"] + payload.decoding(in: nested, declaring: "let ") + [assignment]
      }
      fastEncode += ["}", "encoder.end()"]
      fastDecode.append("throw FastDecoder.mismatch")
      encode.append("}")
      decode.append("}")
    }
  }

  private func block(_ head: String, _ lines: [String]) -> String {
    (["\(head) {"] + lines + ["}"]).joined(separator: "\n")
  }

  extension Record {
    fileprivate var keyDeclaration: [String] {
      hasKeyType
        ? []
        : [block("private enum \(keyType): Swift.CodingKey", fields.map { "case `\($0.name)`" })]
    }

    /// The fields in parentheses, if there are any.
    fileprivate func list(_ item: (Field) -> String) -> String {
      fields.isEmpty ? "" : "(\(fields.map(item).joined(separator: ", ")))"
    }

    fileprivate var fastEncoding: [String] {
      var lines = ["\(fields.isEmpty ? "let" : "var") count = 0"]
      lines += fields.map { block("if FastField.isPresent(\($0.variable))", ["count += 1"]) }
      lines.append("try encoder.beginRecord(fieldCount: count)")
      lines += sortedFields.map {
        block(
          "if FastField.isPresent(\($0.variable))",
          ["encoder.beginField(\($0.key.debugDescription))", "try encoder.encode(\($0.variable))"])
      }
      return lines + ["encoder.end()"]
    }

    fileprivate func fastDecoding(declaring keyword: String) -> [String] {
      var lines = ["\(fields.isEmpty ? "let" : "var") unread = try decoder.beginRecord()"]
      lines += sortedFields.map {
        "\(keyword)\($0.variable) = try decoder.beginField(\($0.key.debugDescription), &unread)"
          + " ? decoder.decode(\($0.type)) : FastField.absent(\($0.type))"
      }
      return lines + ["try decoder.end(unread)"]
    }

    fileprivate func encoding(in container: String) -> [String] {
      ["\(fields.isEmpty ? "_" : "var fields") = \(container)"]
        + fields.map { "try FastField.encode(\($0.variable), in: &fields, .`\($0.name)`)" }
    }

    fileprivate func decoding(in container: String, declaring keyword: String) -> [String] {
      ["\(fields.isEmpty ? "_" : "let fields") = try \(container)"]
        + fields.map {
          "\(keyword)\($0.variable) = try FastField.decode(\($0.type), in: fields, .`\($0.name)`)"
        }
    }
  }
#endif
