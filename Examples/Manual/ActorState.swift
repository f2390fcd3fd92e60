// The example of docs/apps/actor-state.md.

import CycladesActors

distributed actor Room: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["latest()"]
  struct State: Codable {
    var posts = DurableDictionary<String, Int>()
    var lines = DurableArray<String>()
  }
  var state = State()

  distributed func post(_ line: String, by author: String) {
    state.posts[author, default: 0] += 1
    state.lines.append(line)
    if state.lines.count > 1_000_000 { state.lines.removeFirst() }
  }

  distributed func latest() -> [String] { Array(state.lines.suffix(20)) }
}
