/// A context descriptor of the Swift ABI, which describes a type or what it is declared in.
@safe struct TypeDescriptor {
  private enum Kind: UInt32 { case module = 0, `struct` = 17, `enum` = 18 }

  private enum Offset {
    static let parent = 4, name = 8, fields = 16, parameterCount = 36, parameters = 44
    // In the list of fields.
    static let fieldSize = 10, fieldCount = 12, firstFieldType = 20
  }

  let start: UnsafeRawPointer

  private var flags: UInt32 { unsafe start.load(as: UInt32.self) }
  private var kind: Kind? { Kind(rawValue: flags & 0x1F) }
  private var isGeneric: Bool { flags & 0x80 != 0 }

  var isStructOrEnum: Bool { kind == .struct || kind == .enum }
  var name: String {
    unsafe String(cString: (start + Offset.name).target!.assumingMemoryBound(to: CChar.self))
  }

  var module: String {
    if kind == .module { return name }
    guard let parent = unsafe (start + Offset.parent).target else { return "" }
    let isIndirect = Int(bitPattern: parent) & 1 == 1
    return unsafe Self(start: isIndirect ? (parent - 1).load(as: UnsafeRawPointer.self) : parent)
      .module
  }

  /// The number of types among the arguments in its metadata; `nil` if it has packs or values.
  var argumentCount: Int? {
    guard isGeneric else { return 0 }
    let count = unsafe Int((start + Offset.parameterCount).load(as: UInt16.self))
    let parameters = unsafe Array(
      UnsafeRawBufferPointer(start: start + Offset.parameters, count: count))
    // The high bit marks one that has an argument. The others give its kind, which is 0 for a type.
    return parameters.allSatisfy { $0 & 0x7F == 0 } ? parameters.count { $0 != 0 } : nil
  }

  /// Of the stored properties or the payloads; `nil` if compiled without reflection metadata.
  var fieldTypes: [MangledType]? {
    guard let list = unsafe (start + Offset.fields).target else { return nil }
    let size = unsafe Int((list + Offset.fieldSize).load(as: UInt16.self))
    let count = unsafe Int((list + Offset.fieldCount).load(as: UInt32.self))
    let types = (0..<count).compactMap { index in
      unsafe (list + Offset.firstFieldType + index * size).target.map {
        unsafe MangledType(next: $0)
      }
    }
    return kind == .enum || types.count == count ? types : nil
  }
}

/// The mangled name of a field's type, in which references to descriptors stand for nominal types.
@safe struct MangledType {
  fileprivate var next: UnsafeRawPointer

  private var current: Unicode.Scalar { Unicode.Scalar(unsafe next.load(as: UInt8.self)) }

  /// The types that it names, except the standard library's values that have abbreviations. `nil` if
  /// anything other than tuples and generic arguments combines them.
  consuming func nominalTypes() -> [TypeDescriptor]? {
    var types: [TypeDescriptor] = []
    while current != "\0" {
      switch current {
      case "\u{1}", "\u{2}":
        let isIndirect = take() == "\u{2}"
        guard let target = unsafe next.target,
          let start = unsafe isIndirect ? target.load(as: UnsafeRawPointer?.self) : target
        else { return nil }
        types.append(unsafe TypeDescriptor(start: start))
        unsafe next += 4
      case "S":
        // Numbers, Bool, strings, collections, ranges and optionals, after a repeat count.
        take()
        takeNumber()
        guard "iudfbSsJaDhnNqg".unicodeScalars.contains(take()) else { return nil }
      case "A":
        // Repeats earlier parts of the name.
        take()
        repeat { takeNumber() } while skip("a"..."z")
        guard skip("A"..."Z") || skip("_"..."_") else { return nil }
      case "q":
        // A generic parameter, with its index after an optional depth.
        take()
        for _ in 0..<(skip("d"..."d") ? 2 : 1) {
          takeNumber()
          guard take() == "_" else { return nil }
        }
      case "0"..."9": guard skipLabel() else { return nil }
      case "x", "y", "G", "_", "t": take()
      default: return nil
      }
    }
    return types
  }

  /// A label is counted text. After a 0, that alternates with letters that repeat earlier words, of
  /// which the last is a capital.
  private mutating func skipLabel() -> Bool {
    var hasWords = skip("0"..."0")
    let isPunycode = current == "0"
    if isPunycode { return false }
    repeat {
      while hasWords, skip("a"..."z") {}
      if hasWords, skip("A"..."Z") { hasWords = false }
      if skip("0"..."0") { break }
      let count = takeNumber()
      guard count > 0, (0..<count).allSatisfy({ _ in skip(" "..."~") }) else { return false }
    } while hasWords
    return true
  }

  @discardableResult private mutating func take() -> Unicode.Scalar {
    defer { unsafe next += 1 }
    return current
  }

  private mutating func skip(_ range: ClosedRange<Unicode.Scalar>) -> Bool {
    guard range.contains(current) else { return false }
    take()
    return true
  }

  @discardableResult private mutating func takeNumber() -> Int {
    var number = 0
    while case "0"..."9" = current { number = 10 &* number &+ Int(take().value) &- 48 }
    return number
  }
}

extension UnsafeRawPointer {
  /// What the 32-bit offset at this address points to.
  fileprivate var target: UnsafeRawPointer? {
    let offset = unsafe loadUnaligned(as: Int32.self)
    return unsafe offset == 0 ? nil : self + Int(offset)
  }
}
