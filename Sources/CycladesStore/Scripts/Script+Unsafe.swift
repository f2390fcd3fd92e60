internal import CycladesReplication

#if Scripts
  internal import CCycladesRESP
  internal import CCycladesScript
  import Glibc

  /// Inspects scripts before they are sent to a shard.
  package enum Script {
    /// Whether this build can run scripts: it has the package trait `Scripts`.
    package static let isSupported = true

    /// Why the Lua that this build was linked with cannot be used; `nil` when it can.
    package static var runtimeFault: String? {
      unsafe cyc_script_check_runtime().map { unsafe String(cString: $0) }
    }

    /// The name by which EVALSHA knows a script, its SHA-1 in hexadecimal digits.
    package static func name(of source: RawSpan) -> String {
      unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(CYC_SCRIPT_NAME_BYTES)) {
        name in
        unsafe withBytes(source) { unsafe cyc_script_name($0, name.baseAddress) }
        return unsafe String(cString: name.baseAddress!)
      }
    }

    /// Why a script does not compile, in Redis' words; `nil` if it does.
    package static func compileError(in source: RawSpan) -> String? {
      unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(CYC_SCRIPT_ERROR_BYTES)) {
        error in
        let isFine = unsafe withBytes(source) {
          unsafe cyc_script_check($0, ClusterVersion.latest.rawValue, error.baseAddress)
        }
        return isFine ? nil : unsafe String(cString: error.baseAddress!)
      }
    }

    /// The bytecode of a source, which is empty if it does not compile, and the steps of compiling.
    static func compile(_ source: RawSpan, isLibrary: Bool) -> ([UInt8], UInt64) {
      var (length, steps) = (0, UInt64(0))
      let bytes = unsafe withBytes(source) {
        unsafe cyc_script_to_bytecode($0, isLibrary, &length, &steps)
      }
      defer { unsafe free(bytes) }
      return (unsafe [UInt8](UnsafeBufferPointer(start: bytes, count: length)), steps)
    }

    /// The functions that a library registers, sorted by name. `library` starts at the newline that
    /// ends its first line.
    ///
    /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badLibrary``.
    static func functions(
      of library: ArraySlice<UInt8>, version: ClusterVersion
    ) throws(StoreError) -> [FunctionLibrary.Function] {
      var functions: [FunctionLibrary.Function] = []
      let failure: String? = unsafe withUnsafeMutablePointer(to: &functions) { functions in
        unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(CYC_SCRIPT_ERROR_BYTES))
        { error in
          let isFine = unsafe withBytes(library.span.bytes) { bytes in
            unsafe cyc_script_read_library(
              bytes, version.rawValue, functions,
              { context, function in
                unsafe context!.assumingMemoryBound(to: [FunctionLibrary.Function].self).pointee
                  .append(
                    FunctionLibrary.Function(function!.pointee))
              }, error.baseAddress)
          }
          return isFine ? nil : unsafe String(cString: error.baseAddress!)
        }
      }
      if let failure { throw StoreError(.badLibrary, failure) }
      return functions.sorted { $0.name < $1.name }
    }

    private static func withBytes<Result>(
      _ source: RawSpan, _ body: (cyc_script_bytes) -> Result
    ) -> Result {
      unsafe source.withUnsafeBytes { unsafe body(cyc_script_bytes($0)) }
    }
  }

  extension cyc_script_bytes {
    fileprivate init(_ bytes: UnsafeRawBufferPointer) {
      unsafe self.init(
        start: bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), length: bytes.count)
    }

    fileprivate var string: String {
      unsafe String(decoding: UnsafeBufferPointer(start: start, count: length), as: UTF8.self)
    }
  }

  extension FunctionLibrary.Function {
    fileprivate init(_ function: cyc_script_function) {
      unsafe name = function.name.string
      unsafe description = function.description.start == nil ? nil : function.description.string
      flags = []
      var bit: UInt32 = 0
      while let name = unsafe cyc_script_flag_name(bit) {
        if unsafe function.flags >> bit & 1 != 0 { unsafe flags.append(String(cString: name)) }
        bit += 1
      }
    }
  }

  extension ScriptCode {
    /// Runs a script with this code. The caller frees the reply.
    fileprivate func run(_ script: inout cyc_script, _ length: inout Int)
      -> UnsafeMutablePointer<UInt8>?
    {
      unsafe (source ?? []).withUnsafeBytes { sourceBytes in
        unsafe function.withUnsafeBytes { function in
          unsafe bytecode.withUnsafeBytes { bytecode in
            if source != nil { unsafe script.source = cyc_script_bytes(sourceBytes) }
            unsafe script.function = cyc_script_bytes(function)
            unsafe script.bytecode = cyc_script_bytes(bytecode)
            return unsafe cyc_script_run(&script, &length)
          }
        }
      }
    }
  }

  extension Shard {
    /// EVAL script numkeys [key ...] [arg ...]
    ///
    /// - Parameters:
    ///   - onlyWithKeysGiven: whether the script is restricted to its declared keys, and may not
    ///     publish.
    ///   - mayPublish: whether the script may publish.
    mutating func evaluate(
      _ call: borrowing Invocation, onlyWithKeysGiven: Bool = false, mayPublish: Bool = true,
      _ reply: inout Reply
    ) {
      guard let stated = call[1].integer else { return reply.appendNotInteger() }
      guard stated <= call.count - 2 else {
        return reply.appendError("ERR Number of keys can't be greater than number of args")
      }
      guard stated >= 0 else { return reply.appendError("ERR Number of keys can't be negative") }
      let keyCount = Int(stated)
      var slots: Set<KeySlot> = []
      for index in 2..<2 + keyCount where !hasAllSlots || meter != nil {
        slots.insert(ownership.slot(of: call[index]))
      }
      let given = onlyWithKeysGiven ? Set((2..<2 + keyCount).map { call[$0].array }) : nil
      var random = table.digest ^ call.slot &* 0x9e37_79b9_7f4a_7c15
      if clusterVersion >= .v3 {
        // Scripts of one entry may see the same state.
        var generator = makeRandom(for: call)
        random = generator.bits()
      }
      let code = code(for: call[0])
      let (version, limits) = (clusterVersion, nextScriptLimits)
      unsafe withUnsafeMutablePointer(to: &self) { shard in
        var calls = unsafe ScriptCalls(
          shard, call, slots, given, mayPublish: mayPublish && !onlyWithKeysGiven)
        defer { unsafe calls.returnBuffers() }
        unsafe withUnsafeMutablePointer(to: &calls) { calls in
          unsafe call.arguments.bytes.withUnsafeBytes { raw in
            let words = unsafe (0..<call.count).map { index in
              let place = call.arguments.place(index)
              // A script sees its keys without the database prefix.
              let isKey = index >= 2 && index < 2 + keyCount
              let marked = isKey ? call[index].byteCount - KeyName.own(call[index]).byteCount : 0
              let start = Int(place.offset) + marked
              return unsafe cyc_script_bytes(
                UnsafeRawBufferPointer(rebasing: raw[start..<start + Int(place.length) - marked]))
            }
            unsafe words.withUnsafeBufferPointer { words in
              var script = unsafe cyc_script()
              unsafe script.source = words[0]
              unsafe script.keys = words.baseAddress! + 2
              unsafe script.key_count = UInt32(keyCount)
              unsafe script.arguments = words.baseAddress! + 2 + keyCount
              unsafe script.argument_count = UInt32(words.count - 2 - keyCount)
              unsafe script.seed = random
              if version >= .v3 { unsafe script.format = cyc_double_format }
              unsafe script.version = version.rawValue
              unsafe script.steps_max = limits.steps
              unsafe script.memory_max = limits.memoryBytes
              unsafe script.resp3 = call.version == .v3
              unsafe script.context = UnsafeMutableRawPointer(calls)
              unsafe script.call = { context, words, count, flags, answer in
                let calls = unsafe context!.assumingMemoryBound(to: ScriptCalls.self)
                unsafe calls.pointee.execute(
                  UnsafeBufferPointer(start: words, count: Int(count)), flags, answer)
              }
              var length = 0
              let result = unsafe code.run(&script, &length)
              unsafe shard.pointee.noteScript(steps: script.steps, isStopped: script.is_stopped)
              unsafe reply.append(RawSpan(_unsafeStart: result!, byteCount: length))
              unsafe free(result)
            }
          }
        }
      }
    }
  }
#else
  package enum Script {
    package static let isSupported = false
    package static var runtimeFault: String? { nil }
    package static func name(of source: RawSpan) -> String { "" }
    static func compile(_ source: RawSpan, isLibrary: Bool) -> ([UInt8], UInt64) { ([], 0) }
    package static func compileError(in source: RawSpan) -> String? { nil }

    static func functions(
      of library: ArraySlice<UInt8>, version: ClusterVersion
    ) throws(StoreError) -> [FunctionLibrary.Function] {
      preconditionFailure(
        "the cluster has function libraries, but this node was built without the Scripts trait; "
          + "rebuild it with the trait")
    }
  }

  extension Shard {
    /// A server without the trait refuses scripts, so another node has sent this one.
    mutating func evaluate(
      _ call: borrowing Invocation, onlyWithKeysGiven: Bool = false, mayPublish: Bool = true,
      _ reply: inout Reply
    ) {
      precondition(
        !call.isLogged,
        "the log contains a script, but this node was built without the Scripts trait; "
          + "rebuild it with the trait")
      reply.appendError("ERR this node was built without the Scripts trait")
    }
  }
#endif
