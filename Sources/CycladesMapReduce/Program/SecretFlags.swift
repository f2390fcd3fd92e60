internal import CycladesTransport

/// `--secret-file` and `--insecure` of a job program.
package enum SecretFlags {
  /// Sets their environment variables, which reach the ledger, the stores and child processes too.
  /// Call it before any thread reads the environment.
  package static func export(secretFile: String?, isInsecure: Bool) throws {
    if let secretFile {
      do { _ = try Secret(file: secretFile) } catch {
        throw MapReduceError(.usage, "--secret-file: \(error)")
      }
      setEnvironmentVariable("CYCLADES_SECRET_FILE", to: secretFile)
    }
    if isInsecure { setEnvironmentVariable("CYCLADES_INSECURE", to: "1") }
  }
}
