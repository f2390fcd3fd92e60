// Temporary: the old names, until the other modules use the new ones.

package typealias Life = BootID

extension ReplicaHost {
  package var life: BootID { bootID }
}

extension HostConfiguration {
  package var life: BootID? {
    get { bootID }
    set { bootID = newValue }
  }
}

/// A delegate implements either these two methods or those of `BatchDelegate`.
package protocol RenamedBatchDelegate {
  func completed(_ contexts: [RequestContext], _ replies: RawSpan)
  func settled(_ context: RequestContext, _ reply: RawSpan)
}

extension BatchDelegate {
  package func completed(_ contexts: [RequestContext], _ replies: RawSpan) {
    complete(contexts, replies)
  }
  package func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    completed(contexts, replies)
  }
  package func settled(_ context: RequestContext, _ reply: RawSpan) { completeLate(context, reply) }
  package func completeLate(_ context: RequestContext, _ reply: RawSpan) { settled(context, reply) }
}
