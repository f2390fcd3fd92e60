import CycladesReplication
import CycladesStore
import CycladesTransport

/// Starts EVAL, EVALSHA and FCALL. Shards see only EVAL.
///
/// A `ScriptContext` wraps the command, and holds each source that is called by name. A call outside a
/// transaction carries only a digest once its shard has stored the source.
///
/// Function libraries are in the cluster map, so every node has them.
final class Scripts {
  let directory: ScriptDirectory
  let window: SourceWindow
  private let cluster: ClusterView
  private let router: Router
  private let admission: Admission
  private let access: AccessControl
  private let subscribers: SubscriberUpdates
  private lazy var largeArgumentBytes = cluster.coordinator.largeArgumentBytes
  /// The buffer in which calls by digest are packed.
  private var wrapper = Reply()
  private var librarySources: [String: ScriptSource] = [:]
  /// Whether the cluster map was read since the start, or that was tried.
  private var hasReadMap: Bool

  private static let eval = Command.all.first { $0.name == "eval" }!
  private static let readOnlyEval = Command.all.first { $0.name == "eval_ro" }!
  /// More than a cluster has at a time.
  private static let librarySourcesMax = 128

  init(
    _ cluster: ClusterView, directory: ScriptDirectory, router: Router, admission: Admission,
    access: AccessControl, pubSub: PubSub
  ) {
    self.cluster = cluster
    self.directory = directory
    self.router = router
    self.admission = admission
    self.access = access
    window = SourceWindow(cluster)
    subscribers = SubscriberUpdates(cluster, pubSub: pubSub)
    hasReadMap = cluster.rebalancer == nil
  }

  /// The cluster's function libraries; `nil` until this node has a cluster map.
  var libraries: FunctionLibraries? { cluster.map?.functions }

  /// The error for a script that is refused whatever it does.
  func refusal(of source: RawSpan) -> String? {
    if !Script.isSupported { return Refusals.withoutScripts }
    return source.byteCount > ScriptBatch.sourceBytesMax
      ? "ERR the script is longer than the limit of 16 MiB" : nil
  }

  // MARK: - Starting

  /// EVAL and EVAL_RO. Returns false if the command must wait.
  func evaluate(_ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection)
    -> Bool
  {
    if pausesForLookup(client, arguments) { return false }
    if let refusal = refusal(of: arguments[1]) {
      client.respond { $0.appendError(refusal) }
      return true
    }
    let call = ScriptCall(command: command, source: directory.add(arguments[1]).source)
    return submit(call, arguments, for: client)
  }

  /// EVALSHA, FCALL and their read-only forms. Returns false if the command must wait.
  func evaluateByName(_ arguments: borrowing Arguments, for client: ClientConnection) -> Bool {
    if pausesForLookup(client, arguments) { return false }
    let call: ScriptCall
    do throws(CommandError) {
      call = try resolve(arguments)
    } catch {
      client.respond { $0.append(error, Command.named(arguments[0])!, arguments) }
      return true
    }
    return submit(call, arguments, for: client)
  }

  private func submit(
    _ call: ScriptCall, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Bool {
    let (command, source, version) = (call.command, call.source, client.session.version)
    guard var destination = router.destination(of: command, arguments, for: client) else {
      return true
    }
    // A shard that it leaves would log its arguments in vain.
    if !cluster.isUnsharded, client.port == .plain, hasLargeArgument(arguments),
      cluster.table.shards.count > 1,
      arguments.integer(2) == 0
        || cluster.coordinator.expectsSeveralShards(ofScript: source.digest) ?? !command
          .isReadOnly
    {
      destination = .severalShards
    }
    let needs = source.needs.union(ScriptNeeds(arguments: arguments))
    if pausesForMessages(client, needs, to: destination) { return false }
    // Only the log orders a read after the shard's other calls of TIME, and after the counts.
    let isRead = command.isReadOnly && needs.isDisjoint(with: [.clock, .subscribers])
    let kind: ProgramOrder.Kind = isRead ? .read : .write
    if !admission.isRestricted, case .shard(let group) = destination,
      source.uploads.isStored(source.bytes, in: group, of: cluster)
    {
      func wrap() -> [UInt8] {
        var context = context(for: client, kind, needs, to: destination)
        context.digest = source.digest
        context.callsFunction = call.function?.isEmpty == false
        context.wrap(
          command, arguments, hasSource: call.function == nil, version, database: client.database,
          into: &wrapper)
        return wrapper.bytes
      }
      if !cluster.isUnsharded, mayPipeline(needs, of: client),
        router.pipeline(to: destination, for: client, source: (source.digest, source.bytes), wrap)
          != nil
      {
        return true
      }
      return router.submit(kind, to: destination, for: client, wrap) != nil
    }
    var calls = ScriptBatch()
    calls.add(call, arguments)
    return submit(
      calls, kind, to: destination, for: client, isPipelinable: !hasLargeArgument(arguments)
    ) {
      var packed = Databases.marking(
        PackedCommand.pack(command, arguments, version), client.database)
      if admission.exhausted != nil { PackedCommand.noteShortage(in: &packed) }
      return packed
    } != nil
  }

  private func pausesForMessages(
    _ client: ClientConnection, _ needs: ScriptNeeds, to destination: Destination
  ) -> Bool {
    needs.contains(.publishing) && client.node.pubSub.pausesForOrder(client, scriptTo: destination)
  }

  /// A script that shares a transaction may use nothing but its declared keys.
  private func mayPipeline(_ needs: ScriptNeeds, of client: ClientConnection) -> Bool {
    client.pipelinesScripts && needs.isDisjoint(with: [.publishing, .subscribers])
  }

  private func hasLargeArgument(_ arguments: borrowing Arguments) -> Bool {
    let limit = largeArgumentBytes
    for index in 3..<max(3, arguments.count) where arguments[index].byteCount > limit {
      return true
    }
    return false
  }

  /// Submits a packed command or transaction, with what its scripts need. Returns its sequence, or
  /// `nil` if it must wait.
  ///
  /// - Parameter isPipelinable: whether it may join the connection's pipeline across shards.
  func submit(
    _ calls: ScriptBatch, _ kind: ProgramOrder.Kind, to destination: Destination,
    for client: ClientConnection, isPipelinable: Bool = false, _ packed: () -> [UInt8]
  ) -> UInt64? {
    func send(_ packed: () -> [UInt8]) -> UInt64? {
      let mayShare = isPipelinable && (calls.isEmpty || mayPipeline(calls.needs, of: client))
      return (mayShare ? router.pipeline(to: destination, for: client, packed) : nil)
        ?? router.submit(kind, to: destination, for: client, packed)
    }
    guard !calls.isEmpty else { return send(packed) }
    if pausesForMessages(client, calls.needs, to: destination) { return nil }
    if window.pauses(client, byteCount: calls.sourceBytes, to: destination) { return nil }
    let sequence = send {
      var context = context(for: client, kind, calls.needs, to: destination)
      context.sources = calls.sources.map(\.bytes)
      context.references = calls.references
      return context.wrap(packed())
    }
    if let sequence {
      window.began(sequence, of: client, byteCount: calls.sourceBytes, to: destination)
    }
    return sequence
  }

  /// The context of a command that is being submitted. Subscriber counts that it needs go first.
  private func context(
    for client: ClientConnection, _ kind: ProgramOrder.Kind, _ needs: ScriptNeeds,
    to destination: Destination
  ) -> ScriptContext {
    if kind == .write, !needs.isDisjoint(with: [.publishing, .subscribers]) {
      // Any shard may become the home.
      for shard in destination.group.map({ [Int($0)] }) ?? cluster.table.shards {
        subscribers.send(before: UInt32(shard))
      }
    }
    if needs.contains(.publishing) { client.node.pubSub.noteScript(of: client, to: destination) }
    var context = ScriptContext()
    context.sentAt =
      cluster.reactor.isSimulated
      ? cluster.reactor.wallClockMilliseconds * 1000 : UInt64(clamping: microsecondsSinceEpoch())
    context.subscribers = subscribers.sender
    context.isClusterPort = client.port == .cluster
    context.permissions = access.scriptPermissions(of: client)
    return context
  }

  // MARK: - Names

  /// Pauses a script command while the cluster map is read, or other nodes are asked for its script.
  /// Returns whether it paused.
  func pausesForLookup(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    var needsMap = !hasReadMap
    var missing: [String] = []
    if Self.isFunctionCall(arguments) {
      if cluster.rebalancer != nil, libraries?.find(arguments.string(1)) == nil { needsMap = true }
    } else if arguments.equals(0, "EVALSHA") || arguments.equals(0, "EVALSHA_RO") {
      missing = directory.missing(arguments, positions: 1..<2)
    }
    return client.pausesForLookup(unless: !needsMap && missing.isEmpty) { done in
      let next =
        missing.isEmpty ? done : { [directory, missing] in directory.lookUp(missing, done) }
      guard needsMap else { return next() }
      cluster.refreshMap { [weak self] in
        self?.hasReadMap = true
        next()
      }
    }
  }

  static func isFunctionCall(_ arguments: borrowing Arguments) -> Bool {
    arguments.equals(0, "FCALL") || arguments.equals(0, "FCALL_RO")
  }

  /// The error for a call of a name that is unknown.
  static func notFound(_ arguments: borrowing Arguments) -> CommandError {
    .other(
      isFunctionCall(arguments)
        ? "ERR Function not found" : "NOSCRIPT No matching script. Please use EVAL.")
  }

  /// What a call by name runs.
  func resolve(_ arguments: borrowing Arguments) throws(CommandError) -> ScriptCall {
    let isReadOnly = arguments.equals(0, "EVALSHA_RO") || arguments.equals(0, "FCALL_RO")
    guard Self.isFunctionCall(arguments) else {
      guard let source = directory.source(named: arguments[1]) else {
        throw Self.notFound(arguments)
      }
      return ScriptCall(
        command: isReadOnly ? Self.readOnlyEval : Self.eval, source: source, function: [])
    }
    guard let (library, function) = try loadedLibraries().find(arguments.string(1)) else {
      throw Self.notFound(arguments)
    }
    guard arguments.integer(2) != nil else { throw .other("ERR Bad number of keys provided") }
    guard function.onlyReads || !isReadOnly else {
      throw .other("ERR Can not execute a script with write flag using *_ro command.")
    }
    return ScriptCall(
      command: function.onlyReads ? Self.readOnlyEval : Self.eval, source: source(of: library),
      function: Array(function.name.utf8))
  }

  /// The libraries, or LOADING until this node has a cluster map.
  func loadedLibraries() throws(CommandError) -> FunctionLibraries {
    if let libraries { return libraries }
    guard cluster.rebalancer == nil else {
      throw .other("LOADING this node has not read the cluster map yet")
    }
    return FunctionLibraries()
  }

  private func source(of library: FunctionLibrary) -> ScriptSource {
    if let source = librarySources[library.name], source.bytes == library.code { return source }
    if librarySources.count >= Self.librarySourcesMax { librarySources = [:] }
    let source = ScriptSource(library.code)
    librarySources[library.name] = source
    return source
  }

  // MARK: - CLIENT PAUSE

  /// Whether CLIENT PAUSE WRITE holds a request back, given that a script may declare
  /// `flags=no-writes`.
  func mayWrite(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    command.mayWrite(arguments) && !(command.flags.contains(.script) && declaresNoWrites(arguments))
  }

  private func declaresNoWrites(_ arguments: borrowing Arguments) -> Bool {
    var source = [UInt8](copying: arguments[1])
    if !arguments.equals(0, "EVAL") {
      guard let call = try? resolve(arguments) else { return false }
      if call.command.isReadOnly { return true }
      source = call.source.bytes
    }
    guard source.starts(with: "#!".utf8) else { return false }
    let words = source.prefix { $0 != UInt8(ascii: "\n") }.split { " ,=".utf8.contains($0) }
    return words.contains { $0.elementsEqual("no-writes".utf8) }
  }
}
