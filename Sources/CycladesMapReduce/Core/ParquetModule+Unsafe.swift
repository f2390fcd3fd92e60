internal import CCycladesColumns
internal import CycladesReplication
internal import CycladesTransport
import Glibc

/// The shared library that wraps Apache Arrow's libparquet. It is loaded on first use, so that
/// nothing else depends on Arrow.
@safe struct ParquetModule: @unchecked Sendable {
  let functions: cyc_parquet

  private static let file = "libcyclades-parquet.so"
  private static let loaded = Result { try ParquetModule() }

  static func shared() throws -> ParquetModule { try loaded.get() }

  /// Beside the program, under its prefix, and under the usual prefixes.
  private static var folders: [String] {
    if let folder = environmentVariable("CYCLADES_PARQUET") { return [folder] }
    let program = (Files.realPath("/proc/self/exe") ?? "").split(separator: "/").dropLast()
    let home = "/" + program.joined(separator: "/")
    return ["\(home)/parquet"] + ["\(home)/..", "/usr/local", "/usr"].map { "\($0)/lib/cyclades" }
  }

  private init() throws {
    let path = Self.folders.map { "\($0)/\(Self.file)" }.first { Files.status($0) != nil }
    guard let path, let library = unsafe dlopen(path, RTLD_LAZY | RTLD_LOCAL),
      let symbol = unsafe dlsym(library, CYC_PARQUET_SYMBOL)
    else {
      let reason = unsafe path == nil ? "is not installed" : "fails: \(String(cString: dlerror()))"
      throw MapReduceError(
        .usage,
        "the module for Parquet, \(Self.file), \(reason); build it with 'make parquet' in the "
          + "Cyclades sources, which fetches Apache Arrow's libparquet, or set CYCLADES_PARQUET to "
          + "its folder")
    }
    unsafe functions = symbol.load(as: cyc_parquet.self)
  }

  /// Why this thread's last call failed, in one line.
  var reason: String {
    let text = unsafe String(cString: functions.error().unsafelyUnwrapped).prefix(300)
    return text.split { $0 < " " }.joined(separator: " ")
  }
}
