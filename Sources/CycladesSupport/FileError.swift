import CycladesTransport
internal import FoundationEssentials
import Glibc

/// The system's words for a failed file call of Foundation, whose own description is a dump of its fields.
/// `nil` for other errors.
package func fileErrorText(_ error: any Error) -> String? {
  ((error as? CocoaError)?.underlying as? POSIXError).map { systemErrorText($0.code.rawValue) }
}
