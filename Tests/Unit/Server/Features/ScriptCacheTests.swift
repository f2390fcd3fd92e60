#if Scripts
  import CycladesReplication
  import Testing

  @testable import CycladesServer

  struct ScriptCacheTests {
    private let cache = ScriptCache(evaluatedBytesMax: 10_000, loadedBytesMax: 10_000)

    private func add(_ number: Int, isLoaded: Bool) -> [UInt8] {
      let text = Array("return \(number)".utf8)
      let name = Array(cache.note(text.rawSpan).name.utf8)
      if isLoaded { cache.markLoaded(named: name.rawSpan) }
      return name
    }

    private func has(_ name: [UInt8]) -> Bool { cache.source(named: name.rawSpan) != nil }

    @Test(arguments: [false, true]) func scriptsEvictOnlyIdleOnesOfTheirKind(isLoaded: Bool) {
      let other = add(-1, isLoaded: !isLoaded)
      _ = add(-1, isLoaded: false)
      let idle = add(-2, isLoaded: isLoaded)
      let busy = add(-3, isLoaded: isLoaded)
      for number in 0..<100 { #expect(has(add(number, isLoaded: isLoaded)) && has(busy)) }
      #expect(has(other) && !has(idle))
    }
  }
#endif
