import CycladesPaxos

extension SplitMix {
  mutating func uniform(_ range: ClosedRange<UInt64>) -> UInt64 {
    range.lowerBound + next() % (range.upperBound - range.lowerBound + 1)
  }

  mutating func index(below count: Int) -> Int { Int(next() % UInt64(count)) }

  mutating func chance(_ thousandths: UInt64) -> Bool { next() % 1000 < thousandths }
}
