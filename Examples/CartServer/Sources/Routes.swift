import CycladesActors
import Foundation
import Hummingbird

func routes(_ cluster: ActorCluster) -> Router<BasicRequestContext> {
  let router = Router()
  router.add(middleware: ActorOutcomes())
  router.add(middleware: IdempotencyKeys(cluster: cluster))
  router.get("carts/:user") { _, context in
    try await cluster.actor(Cart.self, context.text("user")).items()
  }
  router.post("carts/:user/:item") { _, context in
    try await cluster.actor(Cart.self, context.text("user")).add(context.text("item"))
  }
  router.delete("carts/:user/:item") { _, context in
    try await cluster.actor(Cart.self, context.text("user")).remove(context.text("item"))
  }
  router.put("emails/:email/:user") { _, context in
    try await cluster.actor(Cart.self, context.text("user")).setEmail(context.text("email"))
    return HTTPResponse.Status.noContent
  }
  router.get("emails/:email") { _, context in
    let owners = try cluster.keys(where: Cart.email, is: context.text("email").lowercased())
    for try await user in owners { return ["user": user] }
    throw HTTPError(.notFound, message: "no cart has this email")
  }
  router.get("largest") { request, _ in
    let page = try await cluster.keys(where: Cart.size, in: 1..., descending: true)
      .page(limit: 10, after: request.uri.queryParameters.get("after"))
    return Largest(carts: page.entries.map { .init(user: $0.key, size: $0.value) }, next: page.next)
  }
  addPage(to: router, cluster)
  return router
}

struct Largest: ResponseEncodable {
  struct Entry: Encodable { var user: String, size: Int }

  var carts: [Entry]
  /// For `?after=`.
  var next: String?
}

/// For scaling down. These routes have no login, so they listen on loopback only.
func adminRoutes(_ cluster: ActorCluster) -> Router<BasicRequestContext> {
  let router = Router()
  router.add(middleware: ActorOutcomes())
  router.get("nodes") { _, _ in try await cluster.nodes().map(\.rawValue) }
  router.delete("nodes/:id") { _, context in
    try await cluster.remove(NodeID(context.parameters.require("id", as: UInt32.self)))
    return HTTPResponse.Status.noContent
  }
  return router
}

/// A request that is repeated with its `Idempotency-Key`, at any instance, takes effect once.
struct IdempotencyKeys: RouterMiddleware {
  typealias Context = BasicRequestContext
  let cluster: ActorCluster

  func handle(
    _ request: Request, context: Context, next: (Request, Context) async throws -> Response
  ) async throws -> Response {
    guard request.method != .get, let key = request.headers[.init("Idempotency-Key")!] else {
      return try await next(request, context)
    }
    guard (1...255).contains(key.utf8.count) else {
      throw HTTPError(.badRequest, message: "the Idempotency-Key must have 1 to 255 bytes")
    }
    return try await cluster.withIdempotencyKey(key) { try await next(request, context) }
  }
}

/// Answers 503 only if a request is safe to retry.
struct ActorOutcomes: RouterMiddleware {
  typealias Context = BasicRequestContext

  func handle(
    _ request: Request, context: Context, next: (Request, Context) async throws -> Response
  ) async throws -> Response {
    do { return try await next(request, context) } catch let error as NotInCart {
      throw HTTPError(.notFound, message: "the cart has no \(error.item)")
    } catch let error as ActorError where error.code == .tooLarge || error.code == .misuse {
      throw HTTPError(.badRequest, message: "\(error)")
    } catch let error as ActorError where error.code == .duplicateValue {
      throw HTTPError(.conflict, message: "another cart has this email")
    } catch let error as ActorError where error.code == .keyReused {
      throw HTTPError(.unprocessableContent, message: "this key belongs to another request")
    } catch let error as ActorError where error.code == .erased {
      throw HTTPError(.gone, message: "the request was done, and the cart has been deleted since")
    } catch let error as ActorError {
      throw HTTPError(
        error.outcome == .notDone ? .serviceUnavailable : .gatewayTimeout, message: "\(error)")
    } catch let error as ReplicationError {
      throw HTTPError(
        error.code == .unknown ? .gatewayTimeout : .serviceUnavailable, message: "\(error)")
    }
  }
}

extension BasicRequestContext {
  /// A parameter of the path, without its percent-encoding.
  func text(_ name: String) throws -> String {
    if let text = try parameters.require(name).removingPercentEncoding { return text }
    throw HTTPError(.badRequest, message: "the \(name) is not percent-encoded UTF-8")
  }
}
