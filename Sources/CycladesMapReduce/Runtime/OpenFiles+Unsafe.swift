internal import CCycladesShuffle
internal import CycladesReplication
internal import CycladesTransport
import Glibc

/// Passes file descriptors for a job's input to workers on the driver's machine, which then read at
/// their own pace.
///
/// The driver opens the files, so a job reads with the submitting user's permissions, not the
/// worker's. Opening is fast, so one thread serves all workers. A worker that gets no descriptor
/// reads over the network.
final class OpenFileServer {
  private let listener: Int32
  private let thread: pthread_t

  /// Starts serving on the socket named by the driver's session. `inputs` holds the planned
  /// identity of each file, keyed by path bytes.
  init(_ driver: UInt64, token: UInt64, inputs: [[UInt8]: FileIdentity]) throws {
    let listener = cyc_descriptor_listen(driver)
    guard listener >= 0 else {
      throw MapReduceError(
        .input, "cannot pass file descriptors to local workers: \(systemErrorText(-listener))")
    }
    self.listener = listener
    do {
      thread = try ThreadWork {
        OpenFileServer.serve(listener, greeting: OpenFiles.greeting(token), inputs)
      }.start()
    } catch {
      close(listener)
      throw error
    }
  }

  deinit {
    // Wakes the thread from `accept`.
    shutdown(listener, Int32(SHUT_RDWR))
    pthread_join(thread, nil)
    close(listener)
  }

  private static func serve(
    _ listener: Int32, greeting: [UInt8], _ inputs: [[UInt8]: FileIdentity]
  ) {
    var request = [UInt8](repeating: 0, count: greeting.count + Int(PATH_MAX))
    while true {
      var length = 0
      let connection = unsafe cyc_descriptor_take(listener, &request, request.count, &length)
      if connection == -EMFILE || connection == -ENFILE {
        usleep(10_000)
        continue
      }
      guard connection >= 0 else { return }
      defer { close(connection) }
      guard length >= greeting.count, request.starts(with: greeting) else { continue }
      let path = Array(request[greeting.count..<length])
      guard let identity = inputs[path],
        let file = try? Files.openInput(String(decoding: path, as: UTF8.self), identity)
      else { continue }
      _ = cyc_descriptor_give(connection, file)
      close(file)
    }
  }
}

/// The worker's client of `OpenFileServer`.
struct OpenFiles {
  let driver: UInt64
  let token: UInt64

  /// The driver answers at once, unless it is on another machine or suspended.
  private static let timeoutMilliseconds: Int32 = 100

  static func greeting(_ token: UInt64) -> [UInt8] {
    var writer = PayloadWriter()
    writer.put(token)
    return writer.bytes
  }

  /// Returns a descriptor for an input file, or nil if the driver cannot pass one.
  func open(_ path: String) -> Int32? {
    let request = OpenFiles.greeting(token) + Array(path.utf8)
    let file = unsafe cyc_descriptor_ask(
      driver, request, request.count, OpenFiles.timeoutMilliseconds)
    return file >= 0 ? file : nil
  }
}
