import CycladesReplication
import CycladesStore

/// Starts EVAL, EVALSHA and FCALL. Shards see only EVAL: a call by name is rewritten to one with
/// the source.
///
/// Function libraries are in the cluster map, so every node has them. A new library is usable
/// everywhere at once; a replaced one may still run for a moment for clients of other nodes.
final class Scripts {
  let directory: ScriptDirectory
  private let cluster: ClusterView
  private let router: Router
  private let access: AccessControl
  private let parser: RequestParser

  init(_ cluster: ClusterView, directory: ScriptDirectory, router: Router, access: AccessControl) {
    self.cluster = cluster
    self.directory = directory
    self.router = router
    self.access = access
    parser = cluster.configuration.makeParser()
  }

  /// The cluster's function libraries; `nil` until this node has a cluster map.
  var libraries: FunctionLibraries? { cluster.map?.functions }

  /// The error for a script that is refused whatever it does. A long one could take minutes to
  /// compile, on every replica.
  static func refusal(of source: RawSpan) -> String? {
    if !Script.isSupported { return Refusals.withoutScripts }
    return source.byteCount > 256 << 10
      ? "ERR the script is longer than the limit of 256 KiB" : nil
  }

  /// EVAL and EVAL_RO. Returns false if the command must wait.
  func evaluate(_ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection)
    -> Bool
  {
    if let refusal = Self.refusal(of: arguments[1]) {
      client.respond { $0.appendError(refusal) }
      return true
    }
    directory.add(arguments[1])
    return router.route(command, arguments, for: client)
  }

  /// EVALSHA, FCALL and their read-only forms. Returns false if the command must wait.
  func evaluateByName(_ arguments: borrowing Arguments, for client: ClientConnection) -> Bool {
    if Self.isFunctionCall(arguments) {
      // A node without a cluster map has no functions to look up.
      let isKnown = libraries.map { $0.find(arguments.string(1)) != nil } ?? true
      if client.pausesForLookup(unless: isKnown, cluster.refreshMap) { return false }
    } else if pausesForLookup(client, arguments) {
      return false
    }
    return withSource(arguments, for: client) { router.route($0, $1, for: client) } ?? true
  }

  /// Pauses an EVALSHA while other nodes are asked for its script. Returns whether it paused.
  func pausesForLookup(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    guard arguments.equals(0, "EVALSHA") || arguments.equals(0, "EVALSHA_RO") else { return false }
    return directory.pausesForLookup(client, arguments, positions: 1..<2)
  }

  /// Calls `body` with the EVAL that a call by name stands for. Returns `nil` after responding with
  /// an error.
  func withSource(
    _ arguments: borrowing Arguments, for client: ClientConnection,
    _ body: (Command, borrowing Arguments) -> Bool
  ) -> Bool? {
    let (source, isReadOnly): ([UInt8], Bool)
    do throws(CommandError) {
      (source, isReadOnly) = try resolve(arguments)
    } catch {
      client.abortTransaction()
      client.respond { $0.append(error, Command.named(arguments[0])!, arguments) }
      return nil
    }
    var request = Reply()
    request.appendArray(arguments.count)
    request.appendBulk(isReadOnly ? "EVAL_RO" : "EVAL")
    request.appendBulk(source)
    for index in 2..<arguments.count { request.appendBulk(arguments[index]) }
    let bytes = request.bytes
    guard case .request = parser.parse(bytes.rawSpan) else {
      client.respond {
        $0.appendError("ERR the script and its arguments exceed the size limit of a request")
      }
      return nil
    }
    let whole = parser.arguments(of: bytes.rawSpan)
    return body(access.confined(Command.named(whole[0])!, for: client), whole)
  }

  /// Whether CLIENT PAUSE WRITE holds a request back, given that a script may declare
  /// `flags=no-writes`.
  func mayWrite(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    command.mayWrite(arguments) && !(command.flags.contains(.script) && declaresNoWrites(arguments))
  }

  private func declaresNoWrites(_ arguments: borrowing Arguments) -> Bool {
    var source = [UInt8](copying: arguments[1])
    if !arguments.equals(0, "EVAL") {
      guard let (resolved, isReadOnly) = try? resolve(arguments) else { return false }
      if isReadOnly { return true }
      source = resolved
    }
    guard source.starts(with: "#!".utf8) else { return false }
    let words = source.prefix { $0 != UInt8(ascii: "\n") }.split { " ,=".utf8.contains($0) }
    return words.contains { $0.elementsEqual("no-writes".utf8) }
  }

  private static func isFunctionCall(_ arguments: borrowing Arguments) -> Bool {
    arguments.equals(0, "FCALL") || arguments.equals(0, "FCALL_RO")
  }

  /// The source that a call by name runs, and whether it may only read.
  private func resolve(_ arguments: borrowing Arguments) throws(CommandError) -> ([UInt8], Bool) {
    let isReadOnly = arguments.equals(0, "EVALSHA_RO") || arguments.equals(0, "FCALL_RO")
    guard Self.isFunctionCall(arguments) else {
      guard let source = directory[arguments.string(1)] else {
        throw .other("NOSCRIPT No matching script. Please use EVAL.")
      }
      return (source, isReadOnly)
    }
    guard let (library, function) = libraries?.find(arguments.string(1)) else {
      throw .other("ERR Function not found")
    }
    guard arguments.integer(2) != nil else { throw .other("ERR Bad number of keys provided") }
    guard function.onlyReads || !isReadOnly else {
      throw .other("ERR Can not execute a script with write flag using *_ro command.")
    }
    return (library.script(calling: function), function.onlyReads)
  }
}
