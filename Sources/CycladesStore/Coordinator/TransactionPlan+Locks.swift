internal import CycladesStateMachine

extension TransactionPlan {
  /// The keys by which ``HotKeys`` knows this transaction.
  var hotKeyCandidates: [UInt64] {
    parts[0].share.form == .pipeline
      ? [HotKeys.pipelines] : uses.prefix(HotKeys.keysMax).map(\.hash)
  }

  /// By shard, the keys that an attempt needs.
  ///
  /// - Parameter locksHome: whether it is interactive.
  func lockNeeds(locksHome: Bool = false, _ list: ArgumentList) -> [Int: LockNeed] {
    var needs: [Int: LockNeed] = [:]
    // The home of a cut is also one of its participants, whose need replaces the home's.
    for (index, part) in parts.enumerated() {
      var footprint = part.share.footprint(list)
      if isOrdered, index != homeIndex { footprint.orderedBy = UInt32(home) }
      needs[part.shard] = LockNeed(
        mode: index != homeIndex || locksHome ? .lock : .use, footprint: footprint)
    }
    return needs
  }
}

extension Share {
  fileprivate func footprint(_ list: ArgumentList) -> Footprint {
    var footprint = Footprint(whole: reassignment != nil ? .write : form == .cut ? .read : .unused)
    let commands = commands
    _ = SizedItems.forEach(commands.rawSpan) { item in
      let bytes = PackedCommand.unwrapped(item)
      guard let header = PackedCommand.decode(bytes, into: list),
        let command = Command.coded(header.code)
      else { return }
      guard command.hasKeySpec else { return footprint.addWhole(isWrite: !command.isReadOnly) }
      let arguments = Arguments(bytes, list)
      for position in command.keyPositions(ofPacked: arguments) {
        footprint.add(Footprint.hash(arguments[position]), isWrite: !command.isReadOnly)
      }
    }
    for (index, key) in watched.enumerated() where index % 2 == 0 {
      footprint.add(Footprint.hash(key.rawSpan), isWrite: false)
    }
    for loan in loans {
      let key = loan.key
      footprint.add(Footprint.hash(key.rawSpan), isWrite: loan.isWritable)
    }
    return footprint
  }
}
