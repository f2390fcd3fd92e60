#if S3
  internal import CCycladesCurl
#endif

/// One HTTP request. Its path and query are in canonical form, and its headers in lower case.
struct S3Request {
  let method: String
  let scheme: String
  let host: String
  let path: String
  let query: String
  let headers: [String: String]
  let body: [UInt8]
  var acceptsGzip = false

  var hasBody: Bool { method == "PUT" || method == "POST" }
}

/// The reply to one HTTP request.
final class S3Response {
  /// 0 if the transfer failed.
  var status = 0
  var body: [UInt8] = []
  /// By name in lower case.
  var headers: [String: String] = [:]
  /// Why the transfer failed.
  var failure = ""
  /// Whether an earlier attempt may have taken effect.
  var isRetry = false
  /// The bytes that have moved, when the last did, and for how long none may.
  fileprivate var progress = (
    byteCount: 0, time: ContinuousClock.now, timeout: Duration.seconds(30)
  )

  /// After a cancellation, the requests that clean up still go through while the server answers.
  fileprivate func isStalled(at byteCount: Int) -> Bool {
    if byteCount != progress.byteCount { (progress.byteCount, progress.time) = (byteCount, .now) }
    let silence = progress.time.duration(to: .now)
    guard JobCancellation.current?.isCancelled == true else { return silence > progress.timeout }
    return silence > .milliseconds(500) || byteCount > 1 << 20
  }

  /// Whether the headers may describe other bytes than the stored ones.
  var mayBeTranscoded: Bool {
    headers["x-goog-stored-content-encoding"] == "gzip" || headers["content-length"] == nil
      || headers["etag"]?.hasPrefix("W/") == true
  }

  var xml: S3Document { S3Document(body[...]) }
}

#if S3
  /// Sends signed requests with libcurl, and keeps the connection between them.
  @safe final class S3Connection {
    private static let isInitialized = cyc_curl_start()
    private let curl: UnsafeMutableRawPointer

    init() throws {
      guard Self.isInitialized, let curl = unsafe cyc_curl_create() else {
        throw MapReduceError(
          .input, "cannot load \(CYC_CURL_LIBRARY), which S3 needs; install libcurl4")
      }
      unsafe self.curl = curl
    }

    deinit { unsafe cyc_curl_destroy(curl) }

    private func set(_ option: CURLoption, _ text: String) {
      _ = unsafe cyc_curl_set_pointer(curl, option, text)
    }
    private func set(_ option: CURLoption, _ number: Int) {
      _ = unsafe cyc_curl_set_number(curl, option, number)
    }

    func send(_ request: S3Request, _ settings: S3Settings) -> S3Response {
      unsafe cyc_curl_reset(curl)
      let query = request.query.isEmpty ? "" : "?\(request.query)"
      set(CURLOPT_URL, "\(request.scheme)://\(request.host)\(request.path)\(query)")
      set(CURLOPT_PATH_AS_IS, 1)
      set(CURLOPT_CUSTOMREQUEST, request.method)
      set(CURLOPT_NOBODY, request.method == "HEAD" ? 1 : 0)
      if let certificates = settings.certificates { set(CURLOPT_CAINFO, certificates) }
      set(CURLOPT_NOSIGNAL, 1)
      set(CURLOPT_CONNECTTIMEOUT, 5)
      set(CURLOPT_NOPROGRESS, 0)
      set(CURLOPT_BUFFERSIZE, 256 << 10)

      var list: UnsafeMutablePointer<curl_slist>?
      for line in request.signedHeaders(settings) { unsafe list = cyc_curl_append(list, line) }
      // Unsigned, because Google's front end changes this header before the signature is checked.
      if request.acceptsGzip { unsafe list = cyc_curl_append(list, "Accept-Encoding: gzip") }
      defer { unsafe cyc_curl_free_list(list) }
      _ = unsafe cyc_curl_set_pointer(curl, CURLOPT_HTTPHEADER, list)

      let response = S3Response()
      // Completing an upload may take minutes, with a blank now and then.
      if request.method == "POST" { response.progress.timeout = .seconds(300) }
      collect(into: response)
      let result = unsafe request.body.withUnsafeBytes { bytes in
        if request.hasBody {
          set(CURLOPT_POSTFIELDSIZE, bytes.count)
          // With a null pointer, libcurl would read the body from standard input.
          _ = unsafe cyc_curl_set_pointer(
            curl, CURLOPT_POSTFIELDS, bytes.baseAddress ?? UnsafeRawPointer(curl))
        }
        return unsafe cyc_curl_perform(curl)
      }
      if result == CURLE_OK {
        response.status = unsafe cyc_curl_status(curl)
      } else {
        response.failure = unsafe String(
          cString: cyc_curl_reason(
            result == CURLE_ABORTED_BY_CALLBACK ? CURLE_OPERATION_TIMEDOUT : result))
      }
      return response
    }

    private func collect(into response: S3Response) {
      for option in [CURLOPT_WRITEDATA, CURLOPT_HEADERDATA, CURLOPT_XFERINFODATA] {
        _ = unsafe cyc_curl_set_pointer(curl, option, Unmanaged.passUnretained(response).toOpaque())
      }
      _ = unsafe cyc_curl_set_progress(curl) { context, _, received, _, sent in
        unsafe S3Connection.response(context).isStalled(at: received + sent) ? 1 : 0
      }
      _ = unsafe cyc_curl_set_writer(curl, CURLOPT_WRITEFUNCTION) { start, _, count, context in
        let response = unsafe S3Connection.response(context)
        unsafe response.body.append(contentsOf: UnsafeRawBufferPointer(start: start, count: count))
        // No request asks for this much.
        return response.body.count > 64 << 20 ? 0 : count
      }
      _ = unsafe cyc_curl_set_writer(curl, CURLOPT_HEADERFUNCTION) { start, _, count, context in
        let line = unsafe [UInt8](UnsafeRawBufferPointer(start: start, count: count))
        let sides = line.text.split(separator: ":", maxSplits: 1)
        let response = unsafe S3Connection.response(context)
        if sides.count == 2 { response.headers[sides[0].lowercased()] = sides[1].trimmed }
        return count
      }
    }

    private static func response(_ context: UnsafeMutableRawPointer?) -> S3Response {
      unsafe Unmanaged.fromOpaque(context.unsafelyUnwrapped).takeUnretainedValue()
    }
  }
#else
  /// Cannot be made, in a build without libcurl.
  final class S3Connection {
    init() throws {
      throw MapReduceError(.usage, "cannot use s3://; rebuild this program with the S3 trait")
    }

    func send(_: S3Request, _: S3Settings) -> S3Response {
      S3Response()
    }
  }
#endif
