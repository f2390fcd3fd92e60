import CycladesTransport
import Logging

extension StoreNode {
  /// How often it is looked whether certificates were renewed. Within that time a certificate and its key are both
  /// replaced, whichever is the first.
  private static let certificatesInterval = Duration.seconds(10)

  /// Says when certificates were renewed and cannot be used: connections go on with those from before, but the next
  /// start would fail, or they expire.
  ///
  /// - Parameters:
  ///   - seen: what was wrong when that was last looked at.
  ///   - said: what was said of it.
  func watchCertificates(seen: String? = nil, said: String? = nil) {
    _ = reactor.schedule(after: Self.certificatesInterval) { [weak self] in
      guard let self else { return }
      let all = [configuration.tls, configuration.reactor.frameTLS]
      let flaw = all.lazy.compactMap { $0?.refresh() }.first
      let isNews = flaw != nil && flaw == seen && flaw != said
      if let flaw, isNews {
        logger.error(
          "the certificates stay as they were; fix the renewed files before a restart: \(flaw)")
      }
      watchCertificates(seen: flaw, said: isNews || flaw == nil ? flaw : said)
    }
  }
}
