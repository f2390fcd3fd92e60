internal import CycladesStateMachine

#if Scripts
  internal import CCycladesRESP
  internal import CCycladesScript
  import Glibc

  extension ScriptCode {
    /// Runs a script with this code. The caller frees the reply.
    fileprivate func run(_ script: inout cyc_script, _ length: inout Int)
      -> UnsafeMutablePointer<UInt8>?
    {
      unsafe (source ?? []).withUnsafeBytes { sourceBytes in
        unsafe function.withUnsafeBytes { function in
          unsafe bytecode.withUnsafeBytes { bytecode in
            if source != nil { unsafe script.source = cyc_script_bytes(sourceBytes) }
            unsafe script.function = cyc_script_bytes(function)
            unsafe script.bytecode = cyc_script_bytes(bytecode)
            return unsafe cyc_script_run(&script, &length)
          }
        }
      }
    }
  }

  extension Shard {
    /// EVAL script numkeys [key ...] [arg ...]
    ///
    /// - Parameters:
    ///   - onlyWithKeysGiven: whether the script is restricted to its declared keys, and may not
    ///     publish.
    ///   - mayPublish: whether the script may publish.
    mutating func evaluate(
      _ call: borrowing Invocation, onlyWithKeysGiven: Bool = false, mayPublish: Bool = true,
      _ reply: inout Reply
    ) {
      guard let stated = call[1].integer else { return reply.appendNotInteger() }
      guard stated <= call.count - 2 else {
        return reply.appendError("ERR Number of keys can't be greater than number of args")
      }
      guard stated >= 0 else { return reply.appendError("ERR Number of keys can't be negative") }
      let keyCount = Int(stated)
      var slots = DeclaredSlots()
      for index in 2..<2 + keyCount where !hasAllSlots || observers.meter != nil {
        slots.insert(ownership.slot(of: call[index]))
      }
      let given = onlyWithKeysGiven ? Set((2..<2 + keyCount).map { call[$0].array }) : nil
      var random = table.digest ^ call.slot &* 0x9e37_79b9_7f4a_7c15
      if clusterVersion.has(.redis74Scripts) {
        // Scripts of one entry may see the same state.
        var generator = makeRandom(for: call)
        random = generator.bits()
      }
      let code = code(for: call[0])
      let (version, limits) = (clusterVersion, nextScriptLimits)
      unsafe withUnsafeMutablePointer(to: &self) { shard in
        var calls = unsafe ScriptCalls(
          shard, call, slots, given, mayPublish: mayPublish && !onlyWithKeysGiven)
        defer { unsafe calls.returnBuffers() }
        unsafe withUnsafeMutablePointer(to: &calls) { calls in
          unsafe call.arguments.bytes.withUnsafeBytes { raw in
            unsafe withUnsafeTemporaryAllocation(of: cyc_script_bytes.self, capacity: call.count) {
              storage in
              for index in 0..<call.count {
                let place = call.arguments.place(index)
                // A script sees its keys without the database prefix.
                let isKey = index >= 2 && index < 2 + keyCount
                let marked = isKey ? call[index].byteCount - KeyName.own(call[index]).byteCount : 0
                let start = Int(place.offset) + marked
                unsafe storage.initializeElement(
                  at: index,
                  to: cyc_script_bytes(
                    UnsafeRawBufferPointer(
                      rebasing: raw[start..<start + Int(place.length) - marked])))
              }
              let words = UnsafeBufferPointer(storage)
              var script = unsafe cyc_script()
              unsafe script.source = words[0]
              unsafe script.keys = words.baseAddress! + 2
              unsafe script.key_count = UInt32(keyCount)
              unsafe script.arguments = words.baseAddress! + 2 + keyCount
              unsafe script.argument_count = UInt32(words.count - 2 - keyCount)
              unsafe script.seed = random
              if version.has(.shortScores) { unsafe script.format = cyc_double_format }
              unsafe script.version = version.rawValue
              unsafe script.steps_max = limits.steps
              unsafe script.memory_max = limits.memoryBytes
              unsafe script.resp3 = call.version == .v3
              unsafe script.context = UnsafeMutableRawPointer(calls)
              unsafe script.call = { context, words, count, flags, answer in
                let calls = unsafe context!.assumingMemoryBound(to: ScriptCalls.self)
                unsafe calls.pointee.execute(
                  UnsafeBufferPointer(start: words, count: Int(count)), flags, answer)
              }
              var length = 0
              let result = unsafe code.run(&script, &length)
              unsafe shard.pointee.noteScript(steps: script.steps, isStopped: script.is_stopped)
              unsafe reply.append(RawSpan(_unsafeStart: result!, byteCount: length))
              unsafe free(result)
            }
          }
        }
      }
    }
  }
#else
  extension Shard {
    /// A server without the trait refuses scripts, so another node has sent this one.
    mutating func evaluate(
      _ call: borrowing Invocation, onlyWithKeysGiven: Bool = false, mayPublish: Bool = true,
      _ reply: inout Reply
    ) {
      precondition(
        !call.isLogged,
        "the log contains a script, but this node was built without the Scripts trait; "
          + "rebuild it with the trait")
      reply.appendError("ERR this node was built without the Scripts trait")
    }
  }
#endif
