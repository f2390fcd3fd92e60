internal import CCycladesColumns
internal import CCycladesShuffle
internal import CycladesState
internal import Glibc

/// Makes strings of bytes, and shares the storage of recent ones, because an allocation costs more than
/// the rest of a row.
@usableFromInline @safe final class StringCache {
  @unsafe private struct Entry {
    var hash: UInt64 = 0
    var text = ""
  }

  @exclusivity(unchecked) private var entries: UnsafeMutablePointer<Entry>?
  /// Rises with each miss and falls with each hit. At its limit, the cache rests for a while.
  @safe @exclusivity(unchecked) private var debt = 0
  @safe @exclusivity(unchecked) private var restCount = 0

  private static var capacity: Int { 1 << 14 }
  private static var bytesMax: Int { 128 }

  @usableFromInline init() {}

  deinit { unsafe entries?.deinitialize(count: Self.capacity).deallocate() }

  @usableFromInline @inline(__always) func string(_ start: UnsafeRawPointer, count: Int) -> String {
    unsafe String(inline: start, count: count) ?? shared(start, count: count)
  }

  private func shared(_ start: UnsafeRawPointer, count: Int) -> String {
    guard restCount == 0, count <= Self.bytesMax else {
      restCount = max(0, restCount - 1)
      return unsafe String(utf8: start, count: count)
    }
    let hash = unsafe cyc_shuffle_hash(start.assumingMemoryBound(to: UInt8.self), count)
    // Each hash has a pair of entries, of which the first is the newer.
    let pair = unsafe (entries ?? allocate()) + Int(truncatingIfNeeded: hash) & (Self.capacity - 2)
    for way in 0..<2 where unsafe pair[way].hash == hash {
      let isSame = unsafe pair[way].text.withUTF8 {
        unsafe $0.count == count && memcmp($0.baseAddress.unsafelyUnwrapped, start, count) == 0
      }
      guard isSame else { continue }
      debt = max(0, debt &- 2)
      return unsafe pair[way].text
    }
    debt += 1
    if debt == Self.capacity { (debt, restCount) = (0, 32 * Self.capacity) }
    let text = unsafe String(utf8: start, count: count)
    unsafe pair[1] = pair[0]
    unsafe pair[0] = Entry(hash: hash, text: text)
    return text
  }

  private func allocate() -> UnsafeMutablePointer<Entry> {
    let all = UnsafeMutablePointer<Entry>.allocate(capacity: Self.capacity)
    unsafe all.initialize(repeating: Entry(), count: Self.capacity)
    unsafe entries = all
    return unsafe all
  }
}

/// The strings of a column's Parquet dictionary, each made when a row first has it.
@safe final class DictionaryStrings {
  private var dictionary: UInt64 = 0
  private var strings = unsafe UnsafeMutableBufferPointer<String?>(start: nil, count: 0)

  deinit { unsafe strings.deinitialize().deallocate() }

  /// The strings by their codes.
  func entries(of column: cyc_column) -> UnsafeMutableBufferPointer<String?> {
    if unsafe dictionary != column.dictionary {
      unsafe strings.deinitialize().deallocate()
      unsafe strings = .allocate(capacity: Int(column.entries))
      unsafe strings.initialize(repeating: nil)
      dictionary = unsafe column.dictionary
    }
    return unsafe strings
  }
}
