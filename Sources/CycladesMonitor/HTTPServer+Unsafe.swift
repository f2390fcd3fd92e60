import CCycladesHTTP
package import CycladesTransport
import Dispatch
import FoundationEssentials
import Glibc
package import Logging

/// Serves a `Monitor` on threads of its own, until `stop` or the end of the process.
///
/// Unchecked: after `start`, only one thread uses the mutable state.
@safe package final class HTTPServer: @unchecked Sendable {
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  /// - Parameter setting: What errors call the setting that has the address.
  package static func start(
    _ monitor: any Monitor, on address: SocketAddress, setting: String, tls: TLS?,
    policy: HTTPPolicy, logger: Logger
  ) throws(Failure) -> HTTPServer {
    #if HTTP
      let listener = unsafe cyc_http_listen(address.host, "\(address.port)")
      guard listener >= 0 else {
        throw Failure(
          description: "cannot listen on \(address): \(systemErrorText(-listener)). Choose another "
            + "address with \(setting)")
      }
      var policy = policy
      policy.requiresCertificate = tls?.paths.roots != nil
      policy.addOwnNames([ProcessInfo.processInfo.hostName])
      let server = HTTPServer(listener, tls, policy, monitor)
      guard server.reload() else {
        throw Failure(
          description: "\(setting): cannot start the server. Check the TLS certificate and key")
      }
      guard startThread(name: "http", { server.run(logger) }) else {
        unsafe cyc_http_stop(server.running)
        throw Failure(description: "\(setting): cannot start a thread. Raise the limit on them")
      }
      return server
    #else
      throw Failure(
        description: "\(setting) needs a build with the package trait HTTP. Use 'make build'")
    #endif
  }

  #if HTTP
    package static let isAvailable = true

    private let listener: Int32
    private let tls: TLS?
    private let policy: HTTPPolicy
    private let monitor: any Monitor
    private let stopped = DispatchSemaphore(value: 0)
    private var running: OpaquePointer?
    /// The certificate, key and roots that were last tried.
    private var tried: [String?] = []

    private init(_ listener: Int32, _ tls: TLS?, _ policy: HTTPPolicy, _ monitor: any Monitor) {
      self.policy = policy
      self.listener = listener
      self.tls = tls
      self.monitor = monitor
    }

    deinit { close(listener) }

    /// Frees the port at once, and does not wait for running requests.
    package func stop() {
      shutdown(listener, Int32(SHUT_RDWR))
      stopped.signal()
    }

    private func run(_ logger: Logger) {
      while stopped.wait(timeout: .now() + 1) == .timedOut {
        unsafe cyc_http_tick(running)
        if !reload() {
          logger.error("the HTTP port cannot load the renewed certificate; keeping the old one")
        }
      }
      unsafe cyc_http_stop(running)
    }

    /// Starts the server, or replaces it if the TLS files have changed. False if that fails.
    private func reload() -> Bool {
      let paths = [tls?.paths.certificate, tls?.paths.key, tls?.paths.roots]
      let files = paths.map { path in
        path.map {
          String(decoding: FileManager.default.contents(atPath: $0) ?? Data(), as: UTF8.self)
        }
      }
      // The files are not replaced atomically, so wait until they fit together.
      guard files != tried, tried.isEmpty || !files.contains("") && tls?.refresh() == nil else {
        return true
      }
      tried = files
      let next = unsafe cyc_http_start(
        listener, files[0], files[1], files[2], monitor.hasLowPriority,
        { unsafe Unmanaged<HTTPServer>.fromOpaque($0!).takeUnretainedValue().serve($1!) },
        Unmanaged.passUnretained(self).toOpaque())
      guard unsafe next != nil else { return false }
      if unsafe running != nil { unsafe cyc_http_stop(running) }
      unsafe running = next
      return true
    }

    private func serve(_ raw: UnsafeMutablePointer<cyc_http_request>) {
      let peer = unsafe String(cString: raw.pointee.peer)
      let isFromLoopback = (try? SocketAddress(host: peer, port: 0))?.isLoopback == true
      let response = unsafe monitor.respond(
        to: HTTPRequest(
          path: String(cString: raw.pointee.path),
          authorization: String(cString: raw.pointee.authorization),
          host: String(cString: raw.pointee.host), isFromLoopback: isFromLoopback,
          hasCertificate: raw.pointee.has_certificate),
        policy: policy)
      unsafe cyc_http_respond(
        raw, UInt32(response.status), response.type + "; charset=utf-8", response.body,
        response.body.count)
    }
  #else
    package static let isAvailable = false
  #endif
}
