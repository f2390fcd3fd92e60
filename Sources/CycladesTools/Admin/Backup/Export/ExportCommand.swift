import ArgumentParser
import CycladesMapReduce
import CycladesOperations
import CycladesReplication
import CycladesSupport
import CycladesTransport
import Glibc

/// `cyclades export`: writes the backup of an app as JSON Lines.
package struct ExportCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "export",
    abstract: "Write the backup of a Swift app as JSON Lines, for table jobs.",
    discussion: """
      Each type of actor becomes TYPE.jsonl, with the columns type, key and state. A replicated \
      state becomes state.jsonl, with a row for each entry of each of its fields. Messages, timers \
      and events go into files that begin with '_', which a job on the whole folder skips. So do the \
      entries of an actor whose row would exceed 32 MiB.
      """)

  @Option(
    help: ArgumentHelp("The folder or s3://BUCKET/PREFIX of an app's backup.", valueName: "dir"))
  var input: String

  @Option(help: ArgumentHelp("A new or empty folder.", valueName: "dir"))
  var output: String

  @Flag(
    help: "Export actors even if some of their states await a migration, and so have other fields.")
  var asStored = false

  @Flag(help: "Print the result as JSON.")
  var json = false

  func validate() throws {
    if output.contains("://") { throw ValidationError("--output must be a folder") }
  }

  func run() throws {
    guard (try? Files.names(in: output))?.isEmpty != false else {
      throw CommandFailure("the folder \(output) is not empty. Choose a new or empty one")
    }
    let remote = try S3Backup(input)
    defer { remote?.removeLocalCopy() }
    let target = try BackupDirectory.make(output)
    onInterruption { number in
      remote?.removeLocalCopy()
      target.discard()
      _exit(128 + number)
    }
    let report: AppBackupReport
    do {
      report = try export(remote?.download().directory ?? BackupDirectory(path: input))
      try target.finish("_SUCCESS", with: [])
    } catch {
      target.discard()
      throw error
    }
    if json { return print(try JSON.encode(report)) }
    print("Exported \(report.text) to \(output).")
    for (file, count) in (report.rows ?? [:]).sorted(by: { $0.key < $1.key }) {
      print("  \(file): \(count.grouped) row\(count == 1 ? "" : "s")")
    }
  }

  private func export(_ source: BackupDirectory) throws -> AppBackupReport {
    let backup = try AppBackup(source)
    let terminal = Terminal(descriptor: STDERR_FILENO)
    defer { terminal.clear() }
    var report = AppBackupReport(backup.manifest)
    let forms = asStored ? nil : FormCheck(appVersion: backup.manifest.cut.appVersion)
    let tables = ExportTables(in: output, forms: forms)
    report.rows = try tables.write(backup) {
      terminal.progress(Double($0) / Double(backup.shards.count), "exporting")
    }
    terminal.clear()
    for warning in tables.forms?.warnings ?? [] {
      writeAll("Warning: \(warning.escapingControls).\n", to: STDERR_FILENO)
    }
    return report
  }
}
