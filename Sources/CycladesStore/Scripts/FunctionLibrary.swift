internal import CycladesStateMachine

/// A library of Lua functions, which FUNCTION LOAD stores and FCALL calls.
package struct FunctionLibrary: Sendable, Equatable {
  package struct Function: Sendable, Equatable {
    package var name: String
    package var description: String?
    /// The function's flags, such as `no-writes`.
    package var flags: [String]

    package var onlyReads: Bool { flags.contains("no-writes") }
  }

  package let name: String
  /// The source, including its first line: `#!lua name=NAME`.
  package let code: [UInt8]
  /// Sorted by name.
  package let functions: [Function]

  /// Loads a library by the rules of a cluster version, to see what it registers.
  ///
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badLibrary``, in Redis' words.
  package init(_ code: [UInt8], version: ClusterVersion = .latest) throws(StoreError) {
    guard code.starts(with: "#!".utf8) else {
      throw StoreError(.badLibrary, "Missing library metadata")
    }
    guard let end = code.firstIndex(of: UInt8(ascii: "\n")) else {
      throw StoreError(.badLibrary, "Invalid library metadata")
    }
    name = try Self.name(in: String(decoding: code[2..<end], as: UTF8.self))
    functions = try Script.functions(of: code[end...], version: version)
    self.code = code
  }

  /// Parses the first line of a library, after `#!`.
  private static func name(in line: String) throws(StoreError) -> String {
    var words = line.split(separator: " ", omittingEmptySubsequences: false)[...]
    let engine = words.removeFirst()
    var name: String?
    for word in words where !word.isEmpty {
      guard word.lowercased().hasPrefix("name=") else {
        throw StoreError(.badLibrary, "Invalid metadata value given: \(word)")
      }
      guard name == nil else {
        throw StoreError(
          .badLibrary, "Invalid metadata value, name argument was given multiple times")
      }
      var value = word.dropFirst(5)
      if value.count > 1, let quote = value.first, "\"'".contains(quote), value.last == quote {
        value = value.dropFirst().dropLast()
      }
      name = String(value)
    }
    guard let name else { throw StoreError(.badLibrary, "Library name was not given") }
    guard !name.isEmpty, name.utf8.allSatisfy(isNameByte) else {
      throw StoreError(
        .badLibrary,
        "Library names can only contain letters, numbers, or underscores(_) and must be at least one "
          + "character long")
    }
    guard engine.lowercased() == "lua" else {
      throw StoreError(.badLibrary, "Engine '\(engine)' not found")
    }
    return name
  }

  private static func isNameByte(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
      UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"):
      true
    default: false
    }
  }
}

/// The function libraries of a cluster. Function names are unique, ignoring case.
package struct FunctionLibraries: Sendable, Equatable {
  /// How FUNCTION RESTORE treats existing libraries.
  package enum RestorePolicy: String, Sendable { case flush, append, replace }

  /// Sorted by name.
  package private(set) var all: [FunctionLibrary] = []
  /// The index of each function's library, by its lowercase name.
  private var places: [String: Int] = [:]

  /// The size limit of all libraries together: they are in every node's memory, and in every
  /// snapshot of the map.
  private static let bytesMax = 1 << 20
  /// One log entry may load all libraries, each up to its step limit.
  private static let countMax = 100

  package init() {}

  /// The function with a name, ignoring case, and its library.
  package func find(_ name: String) -> (FunctionLibrary, FunctionLibrary.Function)? {
    let name = name.lowercased()
    guard let place = places[name] else { return nil }
    return (all[place], all[place].functions.first { $0.name.lowercased() == name }!)
  }

  /// Removes a library.
  package mutating func delete(_ name: String) throws(StoreError) {
    guard all.contains(where: { $0.name == name }) else {
      throw StoreError(.badLibrary, "Library not found")
    }
    try set(all.filter { $0.name != name })
  }

  /// Adds libraries, all or none.
  ///
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badLibrary``.
  package mutating func restore(
    _ libraries: [FunctionLibrary], _ policy: RestorePolicy
  ) throws(StoreError) {
    var together = policy == .flush ? [] : all
    if policy == .replace {
      together.removeAll { old in libraries.contains { $0.name == old.name } }
    }
    for library in libraries {
      guard !together.contains(where: { $0.name == library.name }) else {
        throw StoreError(.badLibrary, "Library '\(library.name)' already exists")
      }
      together.append(library)
    }
    try Self.check(together.map(\.code))
    try set(together)
  }

  /// Replaces the libraries by ones that the cluster has accepted at some time. Each is loaded by the
  /// latest rules up to `version` that accept it: those of an upgrade may be stricter.
  mutating func reload(_ codes: [[UInt8]], at version: ClusterVersion) throws(StoreError) {
    try Self.check(codes)
    var libraries: [FunctionLibrary] = []
    for code in codes {
      var (rules, library) = (min(version, .latest), FunctionLibrary?.none)
      while library == nil, rules > .v1 {
        library = try? FunctionLibrary(code, version: rules)
        rules = ClusterVersion(rawValue: rules.rawValue - 1)
      }
      if let library {
        libraries.append(library)
      } else {
        libraries.append(try FunctionLibrary(code, version: .v1))
      }
    }
    try restore(libraries, .flush)
  }

  /// Throws if the libraries exceed the cluster's limits. Called before they are loaded.
  static func check(_ codes: [[UInt8]]) throws(StoreError) {
    guard codes.count <= countMax, codes.reduce(0, { $0 + $1.count }) <= bytesMax else {
      throw StoreError(
        .badLibrary, "a cluster has at most \(countMax) libraries, of \(bytesMax) bytes in all")
    }
  }

  private mutating func set(_ libraries: [FunctionLibrary]) throws(StoreError) {
    let sorted = libraries.sorted { $0.name < $1.name }
    var places: [String: Int] = [:]
    for (place, library) in sorted.enumerated() {
      for function in library.functions {
        guard places.updateValue(place, forKey: function.name.lowercased()) == nil else {
          throw StoreError(.badLibrary, "Function \(function.name) already exists")
        }
      }
    }
    (all, self.places) = (sorted, places)
  }
}
