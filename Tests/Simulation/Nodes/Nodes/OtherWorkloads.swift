import CycladesPaxos
import CycladesServer
import CycladesStore
import CycladesTesting
import CycladesTransport

/// The clients of a run for all data types, exactly-once commands and backups.
final class OtherWorkloads {
  private unowned let cluster: NodeCluster
  private let commands: CommandWorkload
  private let sessions: SessionWorkload
  private let clients: [PipelineClient]
  private let backups: SimulatedBackups

  /// Starts the clients.
  init(_ cluster: NodeCluster) {
    self.cluster = cluster
    commands = CommandWorkload(seed: cluster.random.next()) { [unowned cluster] in
      Int64(cluster.clientReactor.wallClockMilliseconds)
    }
    sessions = SessionWorkload(seed: cluster.random.next()) { [unowned cluster] in
      cluster.newestTable.map { $0.shards.map($0.slots) }
    }
    let workloads: [any Workload] = [commands, commands, sessions]
    clients = workloads.map { workload in
      PipelineClient(workload, on: cluster.clientReactor) { [unowned cluster] in
        cluster.plainAddress(cluster.someNode())
      } pause: { [unowned cluster] in
        .microseconds(Int64(cluster.random.uniform(100...30_000))) + cluster.clientPause
      }
    }
    backups = SimulatedBackups(cluster)
    for client in clients { client.start() }
    if cluster.swarm.takesBackups { backups.scheduleNext() }
  }

  /// The first wrong reply.
  var failure: String? { commands.failure ?? sessions.failure }

  var commandCount: Int { commands.doneCount }

  /// After healing, the current backup must complete.
  func endBackups() {
    backups.isEnded = true
    cluster.expectEventually("a backup does not complete") { backups.isIdle }
  }

  /// After healing, commands must succeed again.
  func end() {
    let goal = commands.doneCount + 5
    cluster.expectEventually("commands on collections do not succeed") {
      commands.doneCount >= goal
    }
    (commands.isEnded, sessions.isEnded) = (true, true)
    cluster.expectEventually("a command gets no reply") { clients.allSatisfy(\.isIdle) }
  }
}
