import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Authentication and ACLs: which user each connection is, and what that user may run.
final class AccessControl: Feature {
  private let clients: Clients
  private let cluster: ClusterView
  private let users: Users
  private var sessions = ConnectionTable<User>()

  /// How long a client may take to authenticate; until then it occupies a connection slot.
  private static let authenticationTimeout = Duration.seconds(30)
  /// How often the users file is checked for changes.
  private static let reloadInterval = Duration.seconds(1)

  init(_ users: Users, clients: Clients) {
    self.users = users
    self.clients = clients
    cluster = clients.cluster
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
  func authenticate(_ name: String, _ password: RawSpan) -> User? {
    users.authenticate(name, password)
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
    guard let refusal = sessions[client.connection]?.permissions?.refusal(of: command, arguments)
    else {
      return confined(command, for: client)
    }
    client.reject { $0.appendError(refusal.text) }
    return nil
  }

  /// The variant of a script command that keeps to the client's ACL.
  ///
  /// With key patterns, a script may use only its declared keys and may not publish. With other
  /// limits on publishing, it only may not publish.
  func confined(_ command: Command, for client: ClientConnection) -> Command {
    guard command.flags.contains(.script),
      let permissions = sessions[client.connection]?.permissions
    else {
      return command
    }
    if permissions.restrictsKeys { return command.withKeysGiven ?? command }
    return permissions.mayPublishAnywhere ? command : command.withoutPublishing ?? command
  }

  // MARK: - Feature

  func start() {
    if cluster.configuration.usersFile != nil { scheduleReload() }
  }

  func connectionOpened(_ client: ClientConnection) {
    setUser(users.implicitUser, of: client)
    guard requiresPassword else { return }
    cluster.reactor.schedule(after: Self.authenticationTimeout) { [weak client] in
      guard let client, client.isRegistered, !client.flags.contains(.authenticated) else { return }
      client.reactor.close(client.connection, flush: true)
    }
  }

  func connectionReset(_ client: ClientConnection) { setUser(users.implicitUser, of: client) }

  func connectionClosed(_ client: ClientConnection) { sessions.remove(client.connection) }

  // MARK: - The users file

  private func scheduleReload() {
    cluster.reactor.schedule(after: Self.reloadInterval) { [weak self] in
      self?.reload()
      self?.scheduleReload()
    }
  }

  /// Reloads the users file if it has changed, and disconnects the clients of changed or removed
  /// users.
  private func reload() {
    // Every reactor reads the file, but only the first logs.
    let logger = cluster.share.index == 0 ? cluster.logger : nil
    do {
      guard try users.refresh() else { return }
    } catch {
      logger?.error("cannot reload the users file, so the previous users stay: \(error)")
      return
    }
    logger?.notice("users file reloaded", metadata: ["users": "\(users.all.count)"])
    for client in clients.byAge where !client.isKilled {
      if let user = sessions[client.connection], !users.isCurrent(user) { client.kill() }
    }
  }
}
