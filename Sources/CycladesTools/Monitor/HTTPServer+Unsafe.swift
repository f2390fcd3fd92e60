import CCycladesHTTP
import CycladesTransport
import FoundationEssentials
import Logging

/// Serves HTTP on threads of its own until the process ends.
///
/// Unchecked: after `start`, only one thread uses the mutable state.
@safe final class HTTPServer: @unchecked Sendable {
  typealias Handler = @Sendable (HTTPRequest) -> HTTPResponse

  static func start(
    on address: SocketAddress, tls: TLS?, logger: Logger, _ handler: @escaping Handler
  ) throws(CommandFailure) {
    #if HTTP
      let listener = unsafe cyc_http_listen(address.host, "\(address.port)")
      guard listener >= 0 else {
        throw CommandFailure(
          "cannot listen on \(address): \(systemErrorText(-listener)). Choose another address "
            + "with --http")
      }
      let server = HTTPServer(listener, tls, handler)
      guard server.reload() else {
        throw CommandFailure("--http: cannot start the server. Check the TLS certificate and key")
      }
      startThread {
        while true {
          pause(milliseconds: 1000)
          unsafe cyc_http_tick(server.running)
          if !server.reload() {
            logger.error("the HTTP port cannot load the renewed certificate; keeping the old one")
          }
        }
      }
    #else
      throw CommandFailure("--http needs a build with the package trait HTTP. Use 'make build'")
    #endif
  }

  #if HTTP
    static let isAvailable = true

    private let listener: Int32
    private let tls: TLS?
    private let handler: Handler
    private var running: OpaquePointer?
    /// The certificate, key and roots that were last tried.
    private var tried: [String?] = []

    private init(_ listener: Int32, _ tls: TLS?, _ handler: @escaping Handler) {
      (self.listener, self.tls, self.handler) = (listener, tls, handler)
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
        listener, files[0], files[1], files[2],
        { unsafe Unmanaged<HTTPServer>.fromOpaque($0!).takeUnretainedValue().serve($1!) },
        Unmanaged.passUnretained(self).toOpaque())
      guard unsafe next != nil else { return false }
      if unsafe running != nil { unsafe cyc_http_stop(running) }
      unsafe running = next
      return true
    }

    private func serve(_ raw: UnsafeMutablePointer<cyc_http_request>) {
      let response = unsafe handler(
        HTTPRequest(
          path: String(cString: raw.pointee.path),
          authorization: String(cString: raw.pointee.authorization),
          isTrusted: raw.pointee.is_trusted))
      unsafe cyc_http_respond(
        raw, UInt32(response.status), response.type + "; charset=utf-8", response.body,
        response.body.count)
    }
  #else
    static let isAvailable = false
  #endif
}
