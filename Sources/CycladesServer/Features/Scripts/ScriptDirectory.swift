import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// What a reactor asks the other nodes for: scripts that clients call by name, and this node does not know.
///
/// Many load their scripts once, by way of some node, and call them by way of any. So before a node says that there
/// is no such script it asks those that it is connected to:
///
/// ```
/// | mark u8 | 0 | reactor u8 | number u64 | name [40] ... |   who knows these?
/// | mark u8 | 1 | text |                                      one of them
/// | mark u8 | 2 | reactor u8 | number u64 |                   that was all
/// | mark u8 | 3 |                                             SCRIPT FLUSH
/// ```
struct ScriptSearches {
  fileprivate enum Form: UInt8 {
    case question, text, end, flush
  }

  fileprivate struct Search {
    /// Those who have not said yet that this was all.
    var asked: Set<NodeID>
    let done: () -> Void
  }

  /// What a notice among nodes begins with that is about scripts.
  fileprivate static let mark: UInt8 = 0x54
  /// How long a node that says nothing is waited for.
  fileprivate static let patience = Duration.milliseconds(500)
  fileprivate static let nameLength = 40

  fileprivate var underWay: [UInt64: Search] = [:]
  fileprivate var lastNumber: UInt64 = 0

  fileprivate static func notice(_ form: Form) -> Reply {
    var notice = Reply()
    notice.append(mark)
    notice.append(form.rawValue)
    return notice
  }
}

extension Client {
  /// Whether EVALSHA is left unparsed until other nodes were asked for its script.
  func waitsForScript(_ arguments: borrowing Arguments) -> Bool {
    guard arguments.equals(0, "EVALSHA") || arguments.equals(0, "EVALSHA_RO") else { return false }
    return waitsForScripts(arguments, named: 1..<2)
  }

  /// The same for several scripts, whose names are among the arguments.
  func waitsForScripts(_ arguments: borrowing Arguments, named places: Range<Int>) -> Bool {
    var missing: [String] = []
    for place in places where arguments[place].byteCount == ScriptSearches.nameLength {
      let name = arguments.string(place)
      if node.scripts[name] == nil { missing.append(name) }
    }
    return waitsForNews(unless: missing.isEmpty) { node.findScripts(missing, $0) }
  }
}

extension StoreNode {
  /// Remembers a script, on all reactors.
  func noteScript(_ text: RawSpan) {
    guard scripts.note(text).isNew, let siblings else { return }
    let text = [UInt8](copying: text)
    siblings.tellOthers { $0.scripts.note(text.rawSpan) }
  }

  /// Forgets all scripts, on all nodes; the node's other reactors do so by themselves.
  func forgetScripts() {
    scripts.removeAll()
    host.notify(ScriptSearches.notice(.flush).bytes.rawSpan)
  }

  private var reactorIndex: UInt8 { UInt8(truncatingIfNeeded: share.index) }

  /// Asks the other nodes for scripts; calls `done` when all have said what they know, or should have.
  fileprivate func findScripts(_ names: [String], _ done: @escaping () -> Void) {
    scriptSearches.lastNumber += 1
    let number = scriptSearches.lastNumber
    let asked = Set(host.peers.filter(\.isConnected).map(\.node))
    scriptSearches.underWay[number] = .init(asked: asked, done: done)
    var question = ScriptSearches.notice(.question)
    question.append(reactorIndex)
    question.append(littleEndian: number)
    for name in names { question.append(contentsOf: name.utf8) }
    host.notify(question.bytes.rawSpan)
    let patience = asked.isEmpty ? .zero : ScriptSearches.patience
    _ = reactor.schedule(after: patience) { [weak self] in
      self?.scriptSearches.underWay.removeValue(forKey: number)?.done()
    }
  }

  /// Takes in what another node asked or told of scripts; false when it is about something else.
  func heardOfScripts(_ notice: RawSpan, from peer: NodeID) -> Bool {
    guard notice.byteCount >= 2, notice.byte(at: 0) == ScriptSearches.mark,
      let form = ScriptSearches.Form(rawValue: notice.byte(at: 1))
    else { return false }
    // What reactors of one node know, they tell each other.
    if peer == id { return true }
    switch form {
    case .question: answerSearch(notice, of: peer)
    case .text: scripts.note(notice.extracting(2..<notice.byteCount))
    case .end: endSearch(notice, at: peer)
    case .flush: scripts.removeAll()
    }
    return true
  }

  /// All reactors hear the question, and know the same.
  private func answerSearch(_ question: RawSpan, of peer: NodeID) {
    let head = 11
    guard share.index == 0, question.byteCount >= head else { return }
    for start in stride(from: head, to: question.byteCount, by: ScriptSearches.nameLength) {
      let end = min(start + ScriptSearches.nameLength, question.byteCount)
      guard let text = scripts[String(decoding: question.extracting(start..<end))] else { continue }
      var answer = ScriptSearches.notice(.text)
      answer.append(contentsOf: text)
      host.notify(answer.bytes.rawSpan, to: peer)
    }
    var answer = ScriptSearches.notice(.end)
    answer.append(contentsOf: [UInt8](copying: question.extracting(2..<head)))
    host.notify(answer.bytes.rawSpan, to: peer)
  }

  private func endSearch(_ notice: RawSpan, at peer: NodeID) {
    guard notice.byteCount == 11, notice.byte(at: 2) == reactorIndex,
      let number = notice.littleEndianInteger(at: 3, as: UInt64.self),
      scriptSearches.underWay[number]?.asked.remove(peer) != nil,
      scriptSearches.underWay[number]?.asked.isEmpty == true
    else { return }
    scriptSearches.underWay.removeValue(forKey: number)?.done()
  }
}
