import CycladesReplication
import CycladesTransport
import Logging

extension StoreNode {
  /// How often it is looked whether the file of users has changed.
  private static let usersInterval = Duration.seconds(1)

  /// Has the users follow their file, and closes the connections of those that are no more what they were: whoever
  /// logged in as one may have had no right to.
  func watchUsers() {
    _ = reactor.schedule(after: Self.usersInterval) { [weak self] in
      guard let self else { return }
      refreshUsers()
      watchUsers()
    }
  }

  private func refreshUsers() {
    // Each reactor has users of its own, and one of them tells.
    let tells = share.index == 0
    do {
      guard try users.refresh() else { return }
    } catch {
      if tells { logger.error("users stay as they were: \(error)") }
      return
    }
    if tells { logger.notice("users were read again", metadata: ["users": "\(users.all.count)"]) }
    for client in clients.byAge {
      if let user = client.session.user, !users.has(user), !client.isCut { client.cut(by: nil) }
    }
  }
}
