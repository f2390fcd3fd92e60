import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Makes an edit of the files hold on all nodes if it is later than an ACL command, and saves the
/// record of ``FileEdits``.
///
/// It replaces the override by what the files say. Removing it would bring back an old password on
/// the nodes whose files have not been edited yet.
final class EditPublisher {
  /// Whether an ACL command is in progress, which may yet store rules from before an edit.
  var isChangingUsers: () -> Bool = { false }

  private let cluster: ClusterView
  private let users: Users
  private let stored: StoredUsersWatcher
  private var isPublishing = false
  private var isSaving = false
  private var saved: FileEdits.Record?
  private var isStopped = false

  private static let retryDelay = Duration.milliseconds(100)
  private static let delayAfterError = Duration.seconds(10)

  init(_ cluster: ClusterView, users: Users, stored: StoredUsersWatcher) {
    self.cluster = cluster
    self.users = users
    self.stored = stored
    saved = users.recordAtStart
  }

  func stop() { isStopped = true }

  /// Call it after the start, and when the files or the overrides have changed.
  func update() {
    guard !isStopped, cluster.rebalancer != nil else { return }
    save()
    let edits = users.edits.pending
    guard !isPublishing, !edits.isEmpty else { return }
    isPublishing = true
    cluster.readMap { [weak self] outcome in
      guard let self, !isStopped else { return }
      guard outcome == .done, let map = cluster.map, stored.isCurrent,
        stored.users.revision >= map.users.revision, users.edits.pending == edits,
        !isChangingUsers()
      else { return retry(after: Self.retryDelay) }
      publish()
    }
  }

  private func publish() {
    let (names, changes) = users.supersededOverrides()
    if changes.isEmpty {
      users.settleEdits()
      isPublishing = false
      return save()
    }
    stored.announceChange()
    cluster.changeMap(StoredUsers.command(for: changes)) { [weak self] outcome, answer in
      guard let self else { return }
      guard outcome == .done, answer != StoredUsers.conflictReply else {
        return retry(after: Self.retryDelay)
      }
      let metadata: Logger.Metadata = ["users": "\(names.joined(separator: ","))"]
      if RESPReader.isError(answer.rawSpan) {
        let reason = String(decoding: answer.dropFirst().dropLast(2), as: UTF8.self)
        cluster.logger.error(
          "edited users hold only on this node, because the cluster cannot store them: \(reason)",
          metadata: metadata)
        return retry(after: Self.delayAfterError)
      }
      cluster.logger.notice(
        "an edit of the users file or password file has replaced earlier ACL commands",
        metadata: metadata)
      retry(after: Self.retryDelay)
    }
  }

  private func retry(after delay: Duration) {
    cluster.reactor.schedule(after: delay) { [weak self] in
      self?.isPublishing = false
      self?.update()
    }
  }

  /// All reactors come to the same record, and the first saves it. A node that has never had users
  /// needs none.
  private func save() {
    let (record, folder) = (users.edits.record, cluster.configuration.directory)
    guard !isSaving, record != saved, saved != nil || users.hasFiles || stored.isInUse,
      cluster.share.index == 0, cluster.replicaHost != nil, !cluster.reactor.isSimulated
    else { return }
    isSaving = true
    cluster.reactor.offload("save-users") {
      record.save(in: folder)
    } done: { [weak self] problem in
      guard let self else { return }
      if let problem {
        cluster.logger.error(
          "cannot record the state of the users file. Edit it only while this node runs: \(problem)"
        )
      } else {
        saved = record
      }
      cluster.reactor.schedule(after: problem == nil ? .zero : Self.delayAfterError) {
        [weak self] in
        self?.isSaving = false
        self?.update()
      }
    }
  }
}
