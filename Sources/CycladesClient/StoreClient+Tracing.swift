#if Tracing
  import Tracing
#endif

/// The span of one operation. Without the trait "Tracing" it is empty, and its calls compile to
/// nothing.
///
/// The attributes follow OpenTelemetry's conventions for database clients. None holds a key, a value
/// or an error's text, any of which could be a secret.
struct OperationSpan {
  #if Tracing
    fileprivate var span: (any Tracing.Span)?
  #endif

  @inline(__always)
  func end<Value>(_ result: @autoclosure () -> Result<Value, StoreClientError>) {
    #if Tracing
      guard let span else { return }
      defer { span.end() }
      guard case .failure(let error) = result() else { return }
      // A script's error may begin with any word.
      let status = (error.serverError?.kind).flatMap { Self.statusCodes.contains($0) ? $0 : nil }
      span.attributes["db.response.status_code"] = status
      span.attributes["error.type"] = status ?? error.code.description
      span.attributes["cyclades.outcome"] = error.outcome.rawValue
      span.setStatus(SpanStatus(code: .error))
    #endif
  }

  #if Tracing
    private static let statusCodes: Set<String> = [
      "ERR", "WRONGTYPE", "CROSSSLOT", "OOM", "EXECABORT", "NOAUTH", "WRONGPASS", "NOPERM",
      "NOSCRIPT", "REPLYLOST", "BUSYKEY", "BUSYGROUP", "NOGROUP", "INVALIDOBJ", "UNBLOCKED",
    ]
  #endif
}

extension StoreClient {
  @inline(__always) nonisolated var isTracing: Bool {
    #if Tracing
      configuration.tracer.map { type(of: $0) != NoOpTracer.self } ?? false
    #else
      false
    #endif
  }

  /// Starts a span as a child of the task's current one.
  @inline(__always)
  nonisolated func startSpan(_ name: @autoclosure () -> String, batchSize: Int = 1) -> OperationSpan
  {
    #if Tracing
      guard isTracing, let tracer = configuration.tracer else {
        return OperationSpan()
      }
      let name = name()
      let span = tracer.startSpan(name, ofKind: .client)
      span.updateAttributes { attributes in
        attributes["db.system.name"] = "cyclades"
        attributes["db.operation.name"] = name
        attributes["server.address"] = seeds[0].host
        attributes["server.port"] = seeds[0].port
        if batchSize > 1 { attributes["db.operation.batch.size"] = batchSize }
      }
      return OperationSpan(span: span)
    #else
      return OperationSpan()
    #endif
  }

  /// The name of a command's span. That of an unknown command could be anything.
  nonisolated func spanName(of command: StoreCommand) -> String {
    table[command] == nil ? "UNKNOWN" : command.name.uppercased()
  }
}
