import CCycladesReplay
import CycladesReplication
import CycladesState
import Dispatch
import Glibc
import Synchronization

/// Performs a `ReplayScript` in new processes of this executable, which never reach its `main`.
///
/// Only the state's type crosses over, so a process has neither the closures of the check nor the
/// variables of main.swift. The input file has the type's offset, its mangled name and the script.
/// The output file has one `{ u32 size, bytes }` per run that was completed.
struct ReplayProcess {
  /// Why no process can be started.
  struct Unavailable: Error, CustomStringConvertible {
    var description: String
  }

  private let typeReference: [UInt8]

  init<State: ReplicatedState>(_ type: State.Type) throws(Unavailable) {
    guard cyc_replay_is_available() else {
      throw Unavailable(description: "CycladesTesting is not linked into a dynamic executable")
    }
    let offset = unsafe cyc_replay_type_offset(unsafeBitCast(type, to: UnsafeRawPointer.self))
    let name = offset == 0 ? _mangledTypeName(type) ?? "" : ""
    guard offset != 0 || _typeByName(name) == type else {
      throw Unavailable(description: "`\(type)` is generic, and it or an argument is private")
    }
    var reference = Reply()
    reference.append(littleEndian: offset)
    reference.append(item: Array(name.utf8))
    typeReference = reference.bytes
  }

  /// Starts a process for each script, and returns the outputs of the runs that each completed.
  func perform(_ scripts: [ReplayScript]) throws(Unavailable) -> [[[UInt8]]] {
    let outputs = Mutex(
      [Result<[[UInt8]], ReplicationError>?](repeating: nil, count: scripts.count))
    DispatchQueue.concurrentPerform(iterations: scripts.count) { index in
      let output = ScratchFolder.with { folder in
        Result { () throws(ReplicationError) in try perform(scripts[index], in: folder) }
      }
      outputs.withLock { $0[index] = output }
    }
    do {
      return try outputs.withLock { $0 }.map { try $0?.get() ?? [] }
    } catch {
      throw Unavailable(description: "\(error)")
    }
  }

  private func perform(
    _ script: ReplayScript, in folder: String
  ) throws(ReplicationError) -> [[UInt8]] {
    let (input, output) = (folder + "/input", folder + "/output")
    try Files.makeFolder(folder)
    let descriptor = try Files.open(input, O_WRONLY | O_CREAT)
    defer { Files.close(descriptor) }
    try Files.write(typeReference + script.encoded, to: descriptor, input, at: 0)
    let code = unsafe cyc_replay_run(input, output)
    guard code == 0 else {
      let reason = unsafe String(cString: strerror(code))
      throw ReplicationError(.ioFailed, "cannot start /proc/self/exe: \(reason)")
    }
    let bytes = (try? Files.contents(of: output)) ?? []
    var runs: [[UInt8]] = []
    _ = SizedItems.forEach(bytes.rawSpan) { runs.append([UInt8](copying: $0)) }
    return runs
  }

  /// The work of a new process.
  fileprivate static func main(input: String, output: String) throws {
    let bytes = try Files.contents(of: input)
    var reader = ByteReader(bytes.rawSpan)
    guard let offset = reader.read(Int64.self), let name = reader.readItem(),
      let script = ReplayScript(&reader)
    else { return }
    let found: Any.Type? =
      offset == 0
      ? _typeByName(String(decoding: name, as: UTF8.self))
      : unsafe unsafeBitCast(cyc_replay_type(offset), to: Any.Type.self)
    guard let type = found as? any ReplicatedState.Type else { return }
    let descriptor = try Files.open(output, O_WRONLY | O_CREAT)
    var written = 0
    try script.perform(on: type) { run in
      var item = Reply()
      item.append(item: run)
      try Files.write(item.bytes, to: descriptor, output, at: written)
      written += item.byteCount
    }
  }
}

/// Called by `CCycladesReplay`. A failure shows as missing output.
@_cdecl("cyc_replay_main")
package func replayMain(_ input: UnsafePointer<CChar>, _ output: UnsafePointer<CChar>) {
  let paths = unsafe (String(cString: input), String(cString: output))
  try? ReplayProcess.main(input: paths.0, output: paths.1)
}
