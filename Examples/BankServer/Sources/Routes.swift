import BankState
import CycladesReplicated
import Foundation
import Hummingbird

struct Opening: Decodable { let deposit: Int }

struct Transfer: Decodable {
  let from: String
  let to: String
  let amount: Int
}

struct Balance: ResponseEncodable { let balance: Int }

func routes(_ bank: Replicated<Bank>) -> Router<BasicRequestContext> {
  let router = Router()
  router.add(middleware: Outcomes())
  router.put("accounts/:name") { request, context in
    let name = try accountName(in: context)
    let opening = try await request.decode(as: Opening.self, context: context)
    return Balance(balance: try await bank.propose(.open(name, deposit: opening.deposit)))
  }
  router.get("accounts/:name") { _, context in
    let name = try accountName(in: context)
    guard let balance = try await bank.read({ $0.accounts[name] }) else {
      throw BankError.noSuchAccount(name)
    }
    return Balance(balance: balance)
  }
  router.post("transfers") { request, context in
    let body = try await request.decode(as: Transfer.self, context: context)
    let command = Bank.Command.transfer(from: body.from, to: body.to, amount: body.amount)
    return Balance(balance: try await bank.propose(command))
  }
  return router
}

/// Tells a client whether its request was refused, was not done, or may have been done.
struct Outcomes: RouterMiddleware {
  func handle(
    _ request: Request, context: BasicRequestContext,
    next: (Request, BasicRequestContext) async throws -> Response
  ) async throws -> Response {
    do {
      return try await next(request, context)
    } catch BankError.noSuchAccount(let name) {
      throw HTTPError(.notFound, message: "no account is named \(name)")
    } catch let error as BankError {
      throw HTTPError(.conflict, message: "\(error)")
    } catch let error as ReplicationError {
      let isSafeToRetry = error.code == .notDone
      throw HTTPError(isSafeToRetry ? .serviceUnavailable : .gatewayTimeout, message: "\(error)")
    }
  }
}

private func accountName(in context: BasicRequestContext) throws -> String {
  guard let name = try context.parameters.require("name").removingPercentEncoding else {
    throw HTTPError(.badRequest, message: "the account's name is not percent-encoded UTF-8")
  }
  return name
}
