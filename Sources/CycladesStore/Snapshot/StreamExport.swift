internal import CycladesStateMachine

extension Collection {
  /// The commands that recreate a stream: its entries, metadata, groups, consumers and pending
  /// entries.
  func streamCommands(_ key: [UInt8]) -> [[[UInt8]]] {
    let state = stream
    var commands = StreamCommands(key)
    forEach(entries()) { name, fields in
      var words: [[UInt8]] = []
      StreamFields.forEach(fields) { words.append($0.array) }
      commands.add(name.streamID(at: 1).string, words)
      return true
    }
    commands.remember(last: state.last.string, added: state.added, deleted: state.deleted.string)
    for (name, group) in groups {
      commands.addGroup(name, last: group.last.string, read: group.read)
      forEachConsumer(of: name) { consumer, _, _ in commands.addConsumer(consumer, to: name) }
      for rank in ranks(of: StreamKey.pending(name)) {
        let id = id(at: rank)
        guard let delivery = delivery(name, id) else { continue }
        commands.addDelivery(
          id.string, to: delivery.consumer, of: name, time: delivery.time, count: delivery.count)
      }
    }
    return commands.all
  }
}
