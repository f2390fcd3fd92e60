import Foundation
import Testing

@Suite("Minimum versions of system libraries")
struct SetupTests {
  @Test(
    "set-up refuses what is too old",
    arguments: [
      ("2.34", "2.3", ""), ("2.41", "2.11", ""),
      ("2.35", "2.1", "needs liburing 2.3 or later, and this system has 2.1"),
      ("2.9", "2.5", "needs glibc 2.34 or later, and this system has 2.9"),
    ])
  func versions(glibc: String, liburing: String, message: String) throws {
    // Every library is reported as installed, so nothing is fetched.
    let (status, output) = try Scratch().attempt(
      """
      echo 'echo glibc \(glibc)' >getconf
      echo 'case "$*" in *version*uring) echo \(liburing);; *version*) echo 3.0.2;; esac' >pkg-config
      touch swift
      chmod +x getconf pkg-config swift
      PATH=$PWD:$PATH '\(Scratch.repository)/.ci/setup' libraries
      """)
    #expect(message.isEmpty ? status == 0 : status == 1 && output.contains(message), "\(output)")
  }
}
