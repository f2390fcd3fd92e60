import CycladesPaxos

extension SplitMix {
  package mutating func uniform(_ range: ClosedRange<UInt64>) -> UInt64 {
    range.lowerBound + next() % (range.upperBound - range.lowerBound + 1)
  }

  package mutating func index(below count: Int) -> Int { Int(next() % UInt64(count)) }

  package mutating func chance(_ thousandths: UInt64) -> Bool { next() % 1000 < thousandths }
}
