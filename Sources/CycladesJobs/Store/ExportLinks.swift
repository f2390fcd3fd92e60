internal import CycladesClient
internal import CycladesStatus
internal import CycladesTransport

/// The connections of an export, which close when it is released.
final class ExportLinks {
  private final class Connection {
    var dialogue: ServerDialogue

    init(to address: SocketAddress, on executor: ReactorExecutor) async throws {
      dialogue = try await .begin(with: address, on: executor, timeout: .seconds(5))
    }
  }

  private let executor: ReactorExecutor
  private var connections: [ClusterExport.Link: Connection] = [:]

  init(_ executor: ReactorExecutor) { self.executor = executor }

  func ask(
    _ requests: [ClusterExport.Request], within timeout: Duration
  ) async -> [ClusterExport.Answer] {
    var failures: [ClusterExport.Link: ClusterExport.Answer] = [:]
    for request in requests where failures[request.link] == nil {
      do { try await send(request) } catch { failures[request.link] = close(request.link, error) }
    }
    var answers: [ClusterExport.Answer] = []
    for request in requests {
      guard let connection = connections[request.link], !request.words.isEmpty else {
        answers.append(failures[request.link] ?? .null)
        continue
      }
      do {
        let reply = try await connection.dialogue.reply(within: timeout)
        answers.append(reply.answer)
      } catch let error as StoreServerError where error.kind != "CLOSED" {
        answers.append(.error(error.description))
      } catch {
        let failure = close(request.link, error)
        failures[request.link] = failure
        answers.append(failure)
      }
    }
    return answers
  }

  private func send(_ request: ClusterExport.Request) async throws {
    if connections[request.link] == nil {
      connections[request.link] = try await Connection(to: request.link.address, on: executor)
    }
    guard let connection = connections[request.link], !request.words.isEmpty else { return }
    try await connection.dialogue.send(request.words)
  }

  private func close(_ link: ClusterExport.Link, _ error: any Error) -> ClusterExport.Answer {
    connections[link] = nil
    return error is StoreServerError ? .error("\(error)") : .lost("\(link.address): \(error)")
  }
}

extension StoreReply {
  fileprivate var answer: ClusterExport.Answer {
    switch self {
    case .integer(let number): .integer(Int(number))
    case .bytes(let bytes): .bytes(bytes)
    case .null: .null
    default: .error("PROTOCOL unexpected reply during an export: \(self)")
    }
  }
}
