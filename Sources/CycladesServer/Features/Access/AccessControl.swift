import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Authentication and ACLs: which user each connection is, and what that user may run.
final class AccessControl: Feature {
  let users: Users
  let stored: StoredUsersWatcher
  let denials: DenialLog
  let startupGate: StartupGate
  /// Describes a connection for ACL LOG.
  var describe: (ClientConnection) -> String = { $0.address }
  /// Whether some permissions allow all subscriptions of a connection.
  var allowsSubscriptions: (Permissions, ClientConnection) -> Bool = { _, _ in true }

  private let clients: Clients
  private let cluster: ClusterView
  private var sessions = ConnectionTable<User>()
  private var hasSeenReplicatedUsers = false
  /// The connections that wait for their own change of users.
  private var changing: Set<ConnectionID> = []

  /// How long a client may take to authenticate; until then it occupies a connection slot.
  private static let authenticationTimeout = Duration.seconds(30)
  /// How often the users file is checked for changes.
  private static let reloadInterval = Duration.seconds(1)

  init(_ users: Users, clients: Clients, siblings: Siblings<StoredUsersWatcher>?) {
    self.users = users
    self.clients = clients
    cluster = clients.cluster
    stored = StoredUsersWatcher(cluster, siblings: siblings)
    denials = DenialLog(cluster)
    startupGate = StartupGate(cluster, stored: stored)
    stored.onChange = { [unowned self] in adoptStoredUsers() }
  }

  /// All users, by name.
  var allUsers: [String: User] { users.all }

  /// Whether a new connection must authenticate.
  var requiresPassword: Bool { users.implicitUser == nil }

  /// The name of a client's user; `default` before it has authenticated.
  func userName(of client: ClientConnection) -> String {
    sessions[client.connection]?.name ?? Users.defaultName
  }

  /// The user with this name and password; `nil` if either is wrong or the user is off.
  func authenticate(_ name: String, _ password: RawSpan, for client: ClientConnection) -> User? {
    if let user = users.authenticate(name, password) { return user }
    logDenial("auth", of: client.lastCommand?.name ?? "auth", to: name, client)
    return nil
  }

  private func logDenial(
    _ reason: String, of object: String, to user: String, _ client: ClientConnection
  ) {
    denials.record(
      reason: reason, object: object, user: user, client: describe(client),
      isInMulti: client.flags.contains(.multi))
  }

  /// Makes a connection a user's, or unauthenticated.
  func setUser(_ user: User?, of client: ClientConnection) {
    client.flags.subtract([.authenticated, .restricted])
    guard let user else { return _ = sessions.remove(client.connection) }
    sessions.insert(user, for: client.connection)
    client.flags.formUnion(
      user.permissions == nil ? .authenticated : [.authenticated, .restricted])
  }

  /// Checks a request against the client's ACL. Returns the command to run, or `nil` after
  /// rejecting it.
  func authorize(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Command? {
    guard let user = sessions[client.connection],
      let refusal = user.permissions?.refusal(
        of: command, arguments, scriptsAreChecked: shardsCheckScripts)
    else {
      return confined(command, for: client)
    }
    if case .command = refusal, arguments.count > 1, !command.subcommands.isEmpty,
      !command.subcommands.contains(arguments.string(1).lowercased())
    {
      client.reject { $0.appendUnknownSubcommand(command, arguments[1]) }
      return nil
    }
    logDenial(refusal.logged.reason, of: refusal.logged.object, to: user.name, client)
    client.reject { $0.appendError(refusal.text(for: user.name)) }
    return nil
  }

  /// Whether scripts carry their user's ACL to the shards, which check each command. It never
  /// reverts, because a queued script relies on it.
  var shardsCheckScripts: Bool {
    if !hasSeenReplicatedUsers {
      hasSeenReplicatedUsers = cluster.map?.version.has(.replicatedUsers) == true
    }
    return hasSeenReplicatedUsers
  }

  /// The ACL for a client's scripts; `nil` if its user may do everything.
  func scriptPermissions(of client: ClientConnection) -> ScriptPermissions? {
    guard let user = sessions[client.connection], let permissions = user.permissions else {
      return nil
    }
    return ScriptPermissions(user: user.name, selectors: permissions.forScripts)
  }

  /// The variant of a script command that keeps to the client's ACL before cluster version 3.
  ///
  /// With key patterns, a script may use only its declared keys and may not publish. With other
  /// limits on publishing, it only may not publish.
  func confined(_ command: Command, for client: ClientConnection) -> Command {
    guard command.flags.contains(.script), !shardsCheckScripts,
      let permissions = sessions[client.connection]?.permissions
    else {
      return command
    }
    if permissions.restrictsKeys { return command.withKeysGiven ?? command }
    return permissions.mayPublishAnywhere ? command : command.withoutPublishing ?? command
  }

  // MARK: - Feature

  func start() {
    startupGate.start()
    if cluster.configuration.usersFile != nil { scheduleReload() }
  }

  func connectionOpened(_ client: ClientConnection) {
    if !stored.isCurrent { client.flags.insert(.awaitsUsers) }
    logOut(client)
  }

  /// Makes a connection the default user's, or gives it some time to authenticate.
  private func logOut(_ client: ClientConnection) {
    setUser(users.implicitUser, of: client)
    guard requiresPassword else { return }
    cluster.reactor.schedule(after: Self.authenticationTimeout) { [weak client] in
      guard let client, client.isRegistered, !client.flags.contains(.authenticated) else { return }
      client.reactor.close(client.connection, flush: true)
    }
  }

  func connectionReset(_ client: ClientConnection) { setUser(users.implicitUser, of: client) }

  func connectionClosed(_ client: ClientConnection) {
    sessions.remove(client.connection)
    changing.remove(client.connection)
    startupGate.connectionClosed(client)
  }

  // MARK: - The users of the cluster map

  /// A client has begun to change users. If it deletes its own, it still gets its reply.
  func changeBegan(by client: ClientConnection) { changing.insert(client.connection) }

  func changeEnded(by client: ClientConnection) { changing.remove(client.connection) }

  /// As in Redis, the connections of a changed user stay open, with the new permissions.
  private func adoptStoredUsers() {
    users.adopt(stored.users)
    for client in clients.byAge where !client.isKilled {
      let old = sessions[client.connection]
      let new = old.flatMap { users.all[$0.name] }
      if client.flags.contains(.awaitsUsers) {
        // It was admitted by rules that may have been outdated.
        if old == nil || old !== new { logOut(client) }
      } else if let old, old !== new {
        if let new { replace(old, with: new, in: client) } else { disconnect(client) }
      }
    }
  }

  private func replace(_ old: User, with new: User, in client: ClientConnection) {
    setUser(new, of: client)
    guard let permissions = new.permissions, !new.rules.extends(old.rules) else { return }
    // Queued and blocked commands were authorized by the old rules.
    client.abortTransaction()
    if client.isBlocked || !allowsSubscriptions(permissions, client) { disconnect(client) }
  }

  private func disconnect(_ client: ClientConnection) {
    if changing.contains(client.connection) { client.end() } else { client.kill() }
  }

  // MARK: - The users file

  private func scheduleReload() {
    cluster.reactor.schedule(after: Self.reloadInterval) { [weak self] in
      self?.reload()
      self?.scheduleReload()
    }
  }

  private func reload() {
    do {
      try refresh(isForced: false)
    } catch {
      logger?.error("cannot reload the users file, so the previous users stay: \(error)")
    }
  }

  /// Reads the users file now, as ACL LOAD does.
  func loadFile() throws(AccessError) { try refresh(isForced: true) }

  /// Every reactor reads the file, but only the first logs.
  private var logger: Logger? { cluster.share.index == 0 ? cluster.logger : nil }

  /// Reloads the users file, and disconnects the clients of changed or removed users.
  private func refresh(isForced: Bool) throws(AccessError) {
    guard let changed = try users.refresh(isForced: isForced) else { return }
    logger?.notice("users file reloaded", metadata: ["users": "\(users.configured.count)"])
    for name in changed where users.isOverridden(name) && !isForced {
      logger?.warning(
        """
        a user's line in the users file has no effect, because an ACL command has changed the \
        user; run ACL LOAD to apply the line, or ACL DELUSER to remove the user
        """, metadata: ["user": "\(name)"])
    }
    for client in clients.byAge where !client.isKilled {
      if let user = sessions[client.connection], users.all[user.name] !== user {
        disconnect(client)
      }
    }
  }
}
