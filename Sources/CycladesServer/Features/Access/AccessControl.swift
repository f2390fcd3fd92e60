import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Authentication and ACLs: which user each connection is, and what that user may run.
///
/// As in Redis' protected mode, a user without a password is only for clients on loopback, those with
/// a verified certificate, and insecure nodes. A connection that has shown the cluster's secret has
/// no user, and may do everything.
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
  /// The timers that close the connections which have not authenticated yet.
  private var deadlines = ConnectionTable<Timer>()
  private let publisher: EditPublisher
  /// The connections that wait for their own change of users.
  private var changing: Set<ConnectionID> = []

  /// How long a client may take to authenticate; until then it occupies a connection slot.
  private static let authenticationTimeout = Duration.seconds(30)
  private static let unauthenticatedReplyBytesMax = 16 << 10
  /// How often the users file is checked for changes.
  private static let reloadInterval = Duration.seconds(1)

  init(_ users: Users, clients: Clients, siblings: Siblings<StoredUsersWatcher>?) {
    self.users = users
    self.clients = clients
    cluster = clients.cluster
    stored = StoredUsersWatcher(cluster, siblings: siblings)
    denials = DenialLog(cluster)
    startupGate = StartupGate(cluster, stored: stored)
    publisher = EditPublisher(cluster, users: users, stored: stored)
    publisher.isChangingUsers = { [unowned self] in !changing.isEmpty }
    stored.onChange = { [unowned self] in adoptStoredUsers() }
  }

  /// All users, by name.
  var allUsers: [String: User] { users.all }

  /// The name of a client's user; `default` before it has authenticated.
  func userName(of client: ClientConnection) -> String {
    sessions[client.connection]?.name ?? Users.defaultName
  }

  /// The user that AUTH or HELLO names; `nil` for a connection that needs none.
  ///
  /// - Parameter name: `nil` for the default user.
  func authenticate(_ name: String?, _ password: RawSpan, for client: ClientConnection)
    throws(CommandError) -> User?
  {
    if client.flags.contains(.hasSecret) { return nil }
    if name == nil, users.implicitUser != nil, isTrusted(client) {
      throw .other(
        "ERR AUTH <password> called without any password configured for the default user. "
          + "Are you sure your configuration is correct?")
    }
    let name = name ?? Users.defaultName
    let user = users.authenticate(name, password)
    if let user, user.hasPassword || isTrusted(client) { return user }
    logDenial("auth", of: client.lastCommand?.name ?? "auth", to: name, client)
    throw .other(
      user == nil
        ? "WRONGPASS invalid username-password pair or user is disabled."
        : Refusals.withoutPassword(name))
  }

  /// The error for a client that has not authenticated, if the default user has no password.
  func protectedModeError(for client: ClientConnection) -> String? {
    users.implicitUser == nil || isTrusted(client)
      ? nil : Refusals.withoutPassword(Users.defaultName)
  }

  /// Ends a connection that has never authenticated if its replies pile up. Errors are longer than
  /// requests, so thousands of such connections would take the buffers of all other clients.
  func limitReplies(of client: ClientConnection) {
    guard deadlines[client.connection] != nil,
      cluster.reactor.queuedBytes(client.connection) > Self.unauthenticatedReplyBytesMax
    else { return }
    client.end(isResponding: true)
  }

  /// Whether a client may be a user that has no password.
  private func isTrusted(_ client: ClientConnection) -> Bool {
    client.isOnLoopback || !cluster.configuration.isProtected || cluster.reactor.isSimulated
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
    cancelDeadline(of: client)
    client.flags.formUnion(
      user.permissions == nil ? .authenticated : [.authenticated, .restricted])
  }

  /// Checks a request against the client's ACL. Returns false after rejecting it.
  func authorize(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Bool {
    guard let user = sessions[client.connection],
      let refusal = user.permissions?.refusal(of: command, arguments)
    else { return true }
    if case .command = refusal, arguments.count > 1, !command.subcommands.isEmpty,
      !command.subcommands.contains(arguments.string(1).lowercased())
    {
      return client.reject { $0.appendUnknownSubcommand(command, arguments[1]) }
    }
    logDenial(refusal.logged.reason, of: refusal.logged.object, to: user.name, client)
    return client.reject { $0.appendError(refusal.text(for: user.name)) }
  }

  /// The ACL for a client's scripts; `nil` if its user may do everything.
  func scriptPermissions(of client: ClientConnection) -> ScriptPermissions? {
    guard let user = sessions[client.connection], let permissions = user.permissions else {
      return nil
    }
    return ScriptPermissions(user: user.name, selectors: permissions.forScripts)
  }

  // MARK: - Feature

  func start() {
    startupGate.start()
    publisher.update()
    if cluster.configuration.usersFile != nil { scheduleReload() }
  }

  func release() { publisher.stop() }

  func connectionOpened(_ client: ClientConnection) {
    if !stored.isCurrent { client.flags.insert(.awaitsUsers) }
    if cluster.reactor.hasShownSecret(client.connection) {
      client.flags.formUnion([.hasSecret, .authenticated])
    }
    logOut(client)
  }

  /// Makes a connection the default user's, or gives it some time to authenticate.
  private func logOut(_ client: ClientConnection) {
    if client.flags.contains(.hasSecret) { return }
    let user = isTrusted(client) ? users.implicitUser : nil
    setUser(user, of: client)
    guard user == nil, deadlines[client.connection] == nil else { return }
    let timer = cluster.reactor.schedule(after: Self.authenticationTimeout) {
      [weak self, connection = client.connection] in
      self?.deadlines.remove(connection)
      self?.cluster.reactor.close(connection, flush: true)
    }
    deadlines.insert(timer, for: client.connection)
  }

  private func cancelDeadline(of client: ClientConnection) {
    if let timer = deadlines.remove(client.connection) { cluster.reactor.cancel(timer) }
  }

  func connectionReset(_ client: ClientConnection) {
    if client.flags.contains(.hasSecret) { return }
    // Pools reset their idle connections, so one that has authenticated gets no new deadline.
    setUser(isTrusted(client) ? users.implicitUser : nil, of: client)
  }

  func connectionClosed(_ client: ClientConnection) {
    cancelDeadline(of: client)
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
    // An edit that was made before this change must not count as later.
    reload()
    users.adopt(stored.users, isCurrent: stored.isCurrent)
    publisher.update()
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

  /// Reads the users file if it has changed.
  func reload() {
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
    guard try users.refresh(at: cluster.reactor.wallClockMilliseconds, isForced: isForced) else {
      return
    }
    logger?.notice("users file reloaded", metadata: ["users": "\(users.configured.count)"])
    publisher.update()
    for client in clients.byAge where !client.isKilled {
      if let user = sessions[client.connection], users.all[user.name] !== user {
        disconnect(client)
      }
    }
  }
}
