/// Something that is wrong with a cluster, in words for its operator.
package struct Problem: Encodable, Sendable {
  package enum Severity: String, Encodable, Sendable { case critical, warning }

  package let severity: Severity
  package let text: String

  package init(_ severity: Severity, _ text: String) {
    (self.severity, self.text) = (severity, text)
  }
}
