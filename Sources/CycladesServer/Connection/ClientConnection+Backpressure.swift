import CycladesTransport

/// A client that takes none of its replies, while there is more to read.
struct IdleReader {
  /// Whether somebody looks at it after a while.
  var isWatched = false
  /// When it was first seen to take nothing.
  var since: Instant?
}

// Many clients send a whole pipeline before they read, and would wait for ever if nothing more were started. So more
// and more replies are made ready for who takes none, as long as the node has room. Where there is none, who has not
// read for a minute, as its process hangs, makes some.

extension Client {
  /// How long a client may take nothing before more is made ready for it.
  private static let readerPatience = Duration.milliseconds(100)
  /// How long it may keep what others need.
  private static let hoardingMax = Duration.seconds(60)

  /// Looks after a while whether the client has read, if it has more to read than usual, or than there is room for.
  func watchReader() {
    if idleReader.isWatched { return }
    let queued = reactor.queuedBytes(connection)
    guard window.isFull(queued) || queued > 0 && crowd.isCrowded else { return }
    idleReader.isWatched = true
    let isOld = idleReader.since.map { reactor.now - $0 > .seconds(5) } ?? false
    _ = reactor.schedule(after: isOld ? .seconds(5) : Self.readerPatience) { [weak self] in
      guard let self else { return }
      idleReader.isWatched = false
      guard node.clients[connection] === self, case .window = pause else { return }
      // While replies are to come, what it takes does not show.
      if replies.isEmpty, reactor.queuedBytes(connection) == queued {
        idle()
      } else {
        idleReader.since = nil
        resumeIfPossible()
      }
    }
  }

  private func idle() {
    // Nobody knows who a stranger is, so nothing more is kept for it.
    if !session.isTrusted { return reactor.close(connection, flush: false) }
    let since = idleReader.since ?? reactor.now
    idleReader.since = since
    if crowd.hasRoom {
      // When that was enough, `drained` tells that it reads.
      if window.isFull(reactor.queuedBytes(connection)) { window.widen() }
    } else if reactor.now - since > Self.hoardingMax {
      return reactor.close(connection, flush: false)
    }
    resumeIfPossible()
  }

  /// The client has taken most of what waited for it.
  func drained() {
    idleReader.since = nil
    window.narrow()
    resumeIfPossible()
  }
}
