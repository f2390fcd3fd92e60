/// A callback that must be called on the thread that created it. Unchecked: it passes through other
/// threads, but is called and released only on that one.
package final class Receiver<Answer>: @unchecked Sendable {
  private var body: ((Answer) -> Void)?

  package init(_ body: @escaping (Answer) -> Void) { self.body = body }

  package func take() -> ((Answer) -> Void)? { body.take() }
}
