internal import CycladesStateMachine

#if Scripts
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
    init(_ bytes: UnsafeRawBufferPointer) {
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
#endif
