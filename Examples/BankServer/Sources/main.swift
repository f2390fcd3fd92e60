import BankState
import CycladesReplicated
import Hummingbird

// Run three instances, with the arguments 1, 2 and 3. Each serves all accounts:
//   curl -X PUT localhost:17341/accounts/alice -d '{"deposit": 100}'
//   curl localhost:17342/accounts/alice
let number = CommandLine.arguments.last.flatMap { UInt32($0) } ?? 1
let configuration = ReplicatedConfiguration(
  cluster: "bank", node: NodeID(number),
  peers: [1: "localhost:17351", 2: "localhost:17352", 3: "localhost:17353"],
  directory: "bank-\(number)")
let bank = try await Replicated.start(Bank(), configuration)

var application = Application(
  router: routes(bank),
  configuration: .init(address: .hostname("127.0.0.1", port: 17340 + Int(number))))
application.addServices(bank)
try await application.runService()
