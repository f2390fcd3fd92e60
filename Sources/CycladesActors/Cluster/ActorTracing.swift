#if Tracing
  import Tracing
#endif

/// Makes a span for each call, and a child for its method, if a tracer is bootstrapped.
enum ActorTracing {
  @inline(__always) nonisolated(nonsending) static func call(
    _ request: Request, _ body: nonisolated(nonsending) (Request) async throws -> SmallBytes
  ) async throws -> SmallBytes {
    #if Tracing
      if let span = startSpan(
        request.actor, request.invocation.method, .client, .current ?? .topLevel)
      {
        defer { span.end() }
        var request = request
        InstrumentationSystem.instrument.inject(
          span.context, into: &request.trace, using: Carrier())
        do { return try await body(request) } catch {
          span.recordError(error)
          span.setStatus(SpanStatus(code: .error))
          throw error
        }
      }
    #endif
    return try await body(request)
  }

  @inline(__always) nonisolated(nonsending) static func serve(
    _ run: MethodRun, _ body: nonisolated(nonsending) () async -> Void
  ) async {
    #if Tracing
      var context = ServiceContext.topLevel
      if !run.trace.isEmpty {
        InstrumentationSystem.instrument.extract(run.trace, into: &context, using: Carrier())
      }
      if let span = startSpan(run.turn.actor, run.turn.method, .server, context) {
        defer { span.end() }
        await ServiceContext.$current.withValue(span.context) { await body() }
        if !run.result.isValue { span.setStatus(SpanStatus(code: .error)) }
        return
      }
    #endif
    await body()
  }

  #if Tracing
    private static func startSpan(
      _ actor: ActorAddress, _ method: String, _ kind: SpanKind, _ context: ServiceContext
    ) -> (any Tracing.Span)? {
      let tracer = InstrumentationSystem.tracer
      if tracer is NoOpTracer { return nil }
      let span = tracer.startSpan(
        "\(actor.type)/\(method)", context: context, ofKind: kind)
      span.updateAttributes { attributes in
        attributes["rpc.system"] = "cyclades"
        attributes["rpc.service"] = actor.type
        attributes["rpc.method"] = method
        attributes["cyclades.actor.key"] = actor.key
      }
      return span
    }

    private struct Carrier: Injector, Extractor {
      func inject(_ value: String, forKey key: String, into carrier: inout [String: String]) {
        carrier[key] = value
      }

      func extract(key: String, from carrier: [String: String]) -> String? { carrier[key] }
    }
  #endif
}
