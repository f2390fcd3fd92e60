#if S3
  internal import CCurl
#endif

/// The reply to one HTTP request.
final class S3Response {
  /// 0 if the transfer failed.
  var status = 0
  var body: [UInt8] = []
  /// By name in lower case.
  var headers: [String: String] = [:]
  /// Why the transfer failed.
  var failure = ""

  var xml: S3Document { S3Document(body[...]) }
}

#if S3
  /// Sends signed requests with libcurl, and keeps the connection between them.
  @safe final class S3Connection {
    private static let isInitialized = curl_global_init(Int(CURL_GLOBAL_SSL)) == CURLE_OK
    private let curl: UnsafeMutableRawPointer

    init() throws {
      guard Self.isInitialized, let curl = unsafe curl_easy_init() else {
        throw MapReduceError(.input, "cannot initialise libcurl")
      }
      unsafe self.curl = curl
    }

    deinit { unsafe curl_easy_cleanup(curl) }

    private func set(_ option: CURLoption, _ text: String) {
      _ = unsafe cyc_curl_set_pointer(curl, option, text)
    }
    private func set(_ option: CURLoption, _ number: Int) {
      _ = unsafe cyc_curl_set_number(curl, option, number)
    }

    /// Older versions of libcurl sign the URL as it is, so it must be in canonical form.
    func send(
      _ method: String, _ url: String, headers: [String], body: [UInt8], _ settings: S3Settings
    ) -> S3Response {
      unsafe curl_easy_reset(curl)
      set(CURLOPT_URL, url)
      set(CURLOPT_PATH_AS_IS, 1)
      set(CURLOPT_CUSTOMREQUEST, method)
      set(CURLOPT_NOBODY, method == "HEAD" ? 1 : 0)
      set(CURLOPT_AWS_SIGV4, "aws:amz:\(settings.region):s3")
      set(CURLOPT_USERNAME, settings.accessKey)
      set(CURLOPT_PASSWORD, settings.secretKey)
      if let certificates = settings.certificates { set(CURLOPT_CAINFO, certificates) }
      set(CURLOPT_NOSIGNAL, 1)
      set(CURLOPT_CONNECTTIMEOUT, 5)
      set(CURLOPT_LOW_SPEED_LIMIT, 1)
      set(CURLOPT_LOW_SPEED_TIME, 30)
      set(CURLOPT_BUFFERSIZE, 256 << 10)

      let hasBody = method == "PUT" || method == "POST"
      var lines = headers + ["x-amz-content-sha256: UNSIGNED-PAYLOAD"]
      if hasBody { lines.append("Content-Type: application/octet-stream") }
      if let token = settings.sessionToken { lines.append("x-amz-security-token: \(token)") }
      var list: UnsafeMutablePointer<curl_slist>?
      for line in lines { unsafe list = curl_slist_append(list, line) }
      defer { unsafe curl_slist_free_all(list) }
      _ = unsafe cyc_curl_set_pointer(curl, CURLOPT_HTTPHEADER, list)

      let response = S3Response()
      collect(into: response)
      let result = unsafe body.withUnsafeBytes { bytes in
        if hasBody {
          set(CURLOPT_POSTFIELDSIZE, bytes.count)
          // With a null pointer, libcurl would read the body from standard input.
          _ = unsafe cyc_curl_set_pointer(
            curl, CURLOPT_POSTFIELDS, bytes.baseAddress ?? UnsafeRawPointer(curl))
        }
        return unsafe curl_easy_perform(curl)
      }
      if result == CURLE_OK {
        response.status = unsafe cyc_curl_status(curl)
      } else {
        response.failure = unsafe String(cString: curl_easy_strerror(result))
      }
      return response
    }

    private func collect(into response: S3Response) {
      for option in [CURLOPT_WRITEDATA, CURLOPT_HEADERDATA] {
        _ = unsafe cyc_curl_set_pointer(curl, option, Unmanaged.passUnretained(response).toOpaque())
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

    func send(_: String, _: String, headers: [String], body: [UInt8], _: S3Settings) -> S3Response {
      S3Response()
    }
  }
#endif
