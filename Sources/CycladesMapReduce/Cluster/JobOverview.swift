internal import CycladesSupport
internal import CycladesPaxos
internal import CycladesReplication
package import CycladesTransport

/// The figures of a job cluster's node at one moment.
package struct JobNodeSample: Sendable {
  let ledger: HostMetrics
  let activity: JobOverview.Activity

  package var hasQuorum: Bool { ledger.quorums.hasAll }

  package var metrics: MetricSet {
    var set = MetricSet([ledger])
    let waiting = activity.jobs.count { $0.state == "waiting" }
    set.gauge("mapreduce_workers", "Workers connected to this node.", activity.workers.count)
    set.gauge("mapreduce_jobs_waiting", "Jobs in this node's queue.", waiting)
    set.gauge("mapreduce_jobs_running", "Jobs that this node runs.", activity.jobs.count - waiting)
    set.gauge("mapreduce_tasks_running", "Running tasks of these jobs.", activity.tasks.count)
    return set
  }
}

/// A job cluster as one of its nodes sees it: the content of `/status.json`.
package struct JobOverview: Encodable, Sendable {
  struct Job: Encodable, Sendable {
    let id: String
    let name: String
    let state: String
    let maps, mapsDone, parts, partsDone: Int

    init(_ status: JobStatus) {
      (id, name, state) = (status.number, status.name, status.state)
      (maps, mapsDone) = (status.maps, status.mapsDone)
      (parts, partsDone) = (status.parts, status.partsDone)
    }
  }

  struct RunningTask: Encodable, Sendable {
    let job: String
    let task: String
    let attempt: Int
    let worker: String
    let milliseconds: UInt64
    let isSuspected: Bool
  }

  /// What only the leader knows.
  struct Activity: Sendable {
    var workers: [String]
    var jobs: [Job] = []
    var tasks: [RunningTask] = []

    init(workers: [WorkerRegistration], running: [RunningJob], waiting: [JobSpec]) {
      self.workers = workers.map(\.address.description).sorted()
      for job in running {
        let core = job.runner.machine
        var status = JobStatus(job.submission.spec, state: "running")
        status.mapsDone = core.maps.count { $0.report != nil }
        status.partsDone = core.parts.count(where: \.isCommitted)
        jobs.append(Job(status))
        for worker in core.workers {
          guard let attempt = worker.running else { continue }
          let task =
            switch attempt.task {
            case .map(let index): "map \(index)"
            case .reduce(let index): "reduce \(index)"
            }
          tasks.append(
            RunningTask(
              job: status.number, task: task, attempt: attempt.number & 0xFFFF,
              worker: workers.first { $0.worker == worker.id }?.address.description ?? "gone",
              milliseconds: core.now - min(core.now, worker.startedAt),
              isSuspected: worker.isSuspected))
        }
      }
      jobs += waiting.map { Job(JobStatus($0, state: "waiting")) }
    }
  }

  let kind = "mapreduce"
  let node: UInt32
  let leader: UInt32?
  let workers: [String]
  /// The active jobs, then the others, newest first.
  let jobs: [Job]
  let tasks: [RunningTask]
  private(set) var problems: [Problem] = []

  init(node: NodeID, leader: NodeID?, _ sample: JobNodeSample, logged: [JobStatus]) {
    let activity = sample.activity
    (self.node, self.leader) = (node.rawValue, sample.hasQuorum ? leader?.rawValue : nil)
    (workers, tasks) = (activity.workers, activity.tasks)
    let active = Set(activity.jobs.map(\.id))
    jobs = activity.jobs + logged.reversed().map(Job.init).filter { !active.contains($0.id) }
    if !sample.hasQuorum {
      problems.append(
        Problem(.critical, "There is no quorum. Jobs wait until a majority of the nodes is back."))
    } else if leader == node, workers.isEmpty {
      problems.append(
        Problem(.warning, "No worker is connected. Start one with 'cyclades mapreduce worker'."))
    }
    problems += sample.ledger.peers.filter { !$0.value }.keys.sorted().map {
      Problem(.warning, "Node \($0) is down, or unreachable from node \(node).")
    }
    problems += Set(tasks.filter(\.isSuspected).map(\.worker)).sorted().map {
      Problem(.warning, "The worker at \($0) does not answer. Others also get its tasks.")
    }
  }
}

extension JobStatus {
  fileprivate init(_ spec: JobSpec, state: String) {
    self.init(
      id: spec.id, name: spec.setup.name, coordinators: 0, maps: spec.splits.count, mapsDone: 0,
      parts: spec.setup.partitions, partsDone: 0, state: state)
  }
}
