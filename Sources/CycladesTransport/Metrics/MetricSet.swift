/// The current values of metrics, in Prometheus' data model. Names get the prefix `cyclades_`.
///
/// Add the samples of one name consecutively. Label values must come from a fixed set, never from
/// users: each makes a time series.
package struct MetricSet: Sendable {
  package typealias Labels = [(String, String)]

  package enum Kind: Sendable { case counter, gauge, histogram }

  package struct Sample: Sendable {
    let name: String
    let labels: Labels
    package let value: Double

    package var series: String {
      if labels.isEmpty { return name }
      let pairs = labels.map { label, value in
        let escaped = value.unicodeScalars.map {
          $0 == "\n" ? "\\n" : $0 == "\\" || $0 == "\"" ? "\\\($0)" : String($0)
        }
        return "\(label)=\"\(escaped.joined())\""
      }
      return "\(name){\(pairs.joined(separator: ","))}"
    }
  }

  package struct Family: Sendable {
    package let name: String
    package let help: String
    package let kind: Kind
    package var samples: [Sample] = []
  }

  package private(set) var families: [Family] = []

  package init() {}

  package mutating func gauge(_ name: String, _ help: String, _ value: Int, _ labels: Labels = []) {
    add(.gauge, name, help, Double(value), labels)
  }

  package mutating func gauge(_ name: String, _ help: String, _ value: Bool) {
    gauge(name, help, value ? 1 : 0)
  }

  package mutating func counter(
    _ name: String, _ help: String, _ value: some BinaryInteger, _ labels: Labels = []
  ) {
    add(.counter, name, help, Double(value), labels)
  }

  package mutating func counter(_ name: String, _ help: String, microseconds: Int) {
    add(.counter, name, help, Double(microseconds) / 1e6, [])
  }

  package mutating func histogram(
    _ name: String, _ help: String, _ value: DurationHistogram, _ labels: Labels = []
  ) {
    var total = 0.0
    for (bound, count) in zip(DurationHistogram.bounds.map { "\($0)" } + ["+Inf"], value.counts) {
      total += Double(count)
      add(.histogram, name, help, total, labels + [("le", bound)], suffix: "_bucket")
    }
    add(.histogram, name, help, Double(value.totalMicroseconds) / 1e6, labels, suffix: "_sum")
    add(.histogram, name, help, total, labels, suffix: "_count")
  }

  private mutating func add(
    _ kind: Kind, _ name: String, _ help: String, _ value: Double, _ labels: Labels,
    suffix: String = ""
  ) {
    let name = "cyclades_" + name
    if families.last?.name != name { families.append(Family(name: name, help: help, kind: kind)) }
    families[families.count - 1].samples.append(
      Sample(name: name + suffix, labels: labels, value: value))
  }

}
