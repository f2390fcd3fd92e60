internal import CCycladesShuffle
internal import CycladesTransport
import Glibc

/// A child process with pipes for its standard streams. Its process group ends with this object.
package final class PipedProcess {
  /// The bytes that are still to be written, and those that were read and are not consumed yet.
  package var input: [UInt8] = []
  package var output: [UInt8] = []
  package var errors: [UInt8] = []
  /// Whether standard input is closed once `input` is written.
  package var endsInput = false
  /// Set when the process has ended and all its output is read.
  package private(set) var termination: ChildProcess.Termination?

  private let process: ChildProcess
  /// This side of the three pipes; -1 once closed.
  private var ends: [Int32]
  /// Kept open, so that writing to a process that has stopped reading raises no SIGPIPE.
  private let inputReader: Int32
  private var exit: ChildProcess.Termination?
  private var buffer = [UInt8](repeating: 0, count: 256 << 10)

  package init(_ arguments: [String], variables: [String: String] = [:]) throws {
    var pipes = [[Int32]](repeating: [-1, -1], count: 3)
    do throws(ChildProcess.SpawnError) {
      for index in 0..<3 {
        let result = unsafe cyc_process_pipe(&pipes[index])
        guard result == 0 else { throw ChildProcess.SpawnError(code: -result) }
      }
      process = try ChildProcess.spawnBoundToThread(
        arguments[0], arguments: arguments, variables: variables,
        streams: [pipes[0][0], pipes[1][1], pipes[2][1]])
    } catch {
      for end in pipes.joined() { close(end) }
      throw MapReduceError(
        .worker, "cannot start '\(arguments[0])': \(systemErrorText(error.code))")
    }
    (inputReader, ends) = (pipes[0][0], [pipes[0][1], pipes[1][0], pipes[2][0]])
    for pipe in pipes[1...] { close(pipe[1]) }
    for end in ends { _ = fcntl(end, F_SETFL, O_NONBLOCK) }
  }

  deinit {
    if exit == nil { process.killAndWait() }
    for end in ends + [inputReader] where end >= 0 { close(end) }
  }

  package func signal(_ number: Int32) { if exit == nil { process.signal(number) } }

  /// Moves the bytes that can be moved, after waiting up to `milliseconds` for some.
  package func pump(milliseconds: Int32 = 10) {
    if exit != nil { input = [] }
    guard termination == nil else { return }
    if input.isEmpty, endsInput { shut(0) }
    var polled = ends.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
    polled[0].events = input.isEmpty ? 0 : Int16(POLLOUT)
    let ready = unsafe poll(&polled, 3, ends[1] < 0 ? 1 : milliseconds)
    if polled[0].revents != 0 {
      let written = unsafe write(ends[0], input, input.count)
      input.removeFirst(max(0, written))
    }
    if polled[1].revents != 0 { output += receive(1) }
    if polled[2].revents != 0 { errors += receive(2) }
    guard ready == 0 else { return }
    exit = exit ?? process.poll()
    // A background process may still be writing, unless the command has failed anyway.
    guard let exit, ends[1] < 0 || exit != .exited(0) else { return }
    if ends[2] >= 0 { errors += receive(2) }
    kill(-process.identifier, SIGKILL)
    termination = exit
  }

  private func receive(_ stream: Int) -> ArraySlice<UInt8> {
    let count = unsafe read(ends[stream], &buffer, 256 << 10)
    if count == 0 { shut(stream) }
    return buffer.prefix(max(0, count))
  }

  private func shut(_ stream: Int) {
    if ends[stream] >= 0 { close(ends[stream]) }
    ends[stream] = -1
  }
}
