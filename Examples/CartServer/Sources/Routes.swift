import CycladesActors
import Foundation
import Hummingbird

func routes(_ cluster: ActorCluster) -> Router<BasicRequestContext> {
  let router = Router()
  router.add(middleware: ActorOutcomes())
  router.get("carts/:user") { _, context in
    try await cluster.actor(Cart.self, context.text("user")).items()
  }
  router.post("carts/:user/:item") { _, context in
    try await cluster.actor(Cart.self, context.text("user")).add(context.text("item"))
  }
  router.delete("carts/:user/:item") { _, context in
    try await cluster.actor(Cart.self, context.text("user")).remove(context.text("item"))
  }
  return router
}

/// Answers 503 only if a request is safe to retry.
struct ActorOutcomes: RouterMiddleware {
  typealias Context = BasicRequestContext

  func handle(
    _ request: Request, context: Context, next: (Request, Context) async throws -> Response
  ) async throws -> Response {
    do { return try await next(request, context) } catch let error as NotInCart {
      throw HTTPError(.notFound, message: "the cart has no \(error.item)")
    } catch let error as ActorError where error.code == .tooLarge {
      throw HTTPError(.badRequest, message: "\(error)")
    } catch let error as ActorError {
      throw HTTPError(
        error.outcome == .notDone ? .serviceUnavailable : .gatewayTimeout, message: "\(error)")
    }
  }
}

extension BasicRequestContext {
  /// A parameter of the path, without its percent-encoding.
  fileprivate func text(_ name: String) throws -> String {
    if let text = try parameters.require(name).removingPercentEncoding { return text }
    throw HTTPError(.badRequest, message: "the \(name) is not percent-encoded UTF-8")
  }
}
