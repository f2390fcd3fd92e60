import CycladesStatus
import FoundationEssentials
import Testing

/// `--version`, and with it the Debian package, the chart and the changelog agree.
@Suite struct VersionTests {
  private let version = ServerVersion.cyclades

  private func lines(of path: String) throws -> [Substring] {
    let file = URL(filePath: #filePath).appending(path: "../../../../\(path)").standardized
    return try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
  }

  @Test func itIsTheLastReleaseOrPrecedesTheNext() throws {
    let changelog = try lines(of: "CHANGELOG.md")
    let headings = changelog.indices.filter { changelog[$0].hasPrefix("## ") }
    try #require(changelog[headings[0]] == "## Unreleased")
    let released = changelog[headings[1]].split(separator: " ")[1]
    let numbers = released.split(separator: ".").compactMap { Int($0) }
    let isRelease = version == released && headings[1] == headings[0] + 1
    #expect(isRelease || version == "\(numbers[0]).\(numbers[1] + 1).0-dev")
  }

  @Test func theChartHasIt() throws {
    let chart = try lines(of: "Packaging/helm/Chart.yaml").map(String.init)
    #expect(chart.contains("version: \(version)"))
    #expect(chart.contains("appVersion: \"\(version)\""))
  }
}
