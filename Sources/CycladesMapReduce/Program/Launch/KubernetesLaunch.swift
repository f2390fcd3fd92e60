internal import CycladesSupport
internal import Glibc
internal import FoundationEssentials

/// Runs this command in an indexed Job, follows it with `kubectl`, and deletes it.
///
/// The driver runs in pod 0, because pods usually cannot reach the user's machine.
final class KubernetesLaunch {
  private let kubectl: [String]
  private var objects: KubernetesObjects
  private let note: (String) -> Void
  private let cancellation: JobCancellation
  /// When the Job was created, and why it last had no running pod.
  private var created = ContinuousClock.now
  private var obstacle: String?
  /// The log lines of pod 0 that were passed on.
  private var shown: [String] = []

  init(
    _ plan: LaunchPlan, _ job: JobConfiguration, prefix: [String], _ cancellation: JobCancellation
  ) throws {
    self.cancellation = cancellation
    kubectl = [try plan.find("kubectl")] + plan.options
    objects = try KubernetesObjects(plan, job, prefix: prefix)
    note = job.note
  }

  private struct NotAdmitted: Error {}

  /// Restrictions would break images and volumes that need root, so they wait for a refusal.
  func run() throws {
    do { try follow() } catch is NotAdmitted {
      note("trying again as user 10001, without privileges and with resource limits")
      objects.restrict()
      try follow()
    }
  }

  private func follow() throws {
    (created, obstacle) = (.now, nil)
    let uid = try call(
      ["create", "--filename=-", "--output=jsonpath={.metadata.uid}"], objects.job)
    defer {
      do { try call(["delete", "job", objects.name, "--wait=false"]) } catch {
        note("could not delete the Job \(objects.name): \(error)")
      }
    }
    try call(["create", "--filename=-"], objects.dependents(of: uid))
    note("started the Kubernetes Job \(objects.name)")
    var lastAnswer = ContinuousClock.now
    while true {
      try cancellation.check()
      do {
        if try hasSucceeded() { return }
        lastAnswer = .now
      } catch let error as MapReduceError
        where error.code == .worker && .now - lastAnswer < .seconds(300)
      {
        // The Job goes on while the API server is away.
      }
      for _ in 0..<20 where !cancellation.isCancelled { usleep(50_000) }
    }
  }

  private func hasSucceeded() throws -> Bool {
    let pods = "--selector=batch.kubernetes.io/job-name=\(objects.name)"
    let state = try call([
      "get", "job", objects.name, "--ignore-not-found",
      #"--output=jsonpath={.kind} {.status.completedIndexes}, {.status.conditions[?(@.status=="True")].type}"#,
    ])
    if let log = try? call([
      "logs", "\(pods),batch.kubernetes.io/job-completion-index=0", "--tail=-1",
    ]) {
      show(log)
    }
    if state.hasPrefix("Job 0") { return true }
    guard !state.isEmpty else {
      throw MapReduceError(.job, "the Kubernetes Job \(objects.name) was deleted")
    }
    let hasFailed = state.contains("Fail")
    if !hasFailed, shown.isEmpty, .now - created > .seconds(5) { try checkPods(pods) }
    let field = hasFailed ? "terminated.message" : "waiting.reason"
    let reasons = try call([
      "get", "pods", pods,
      "--output=jsonpath={.items[*].status.containerStatuses[*].state.\(field)}",
    ])
    guard
      hasFailed
        || ["ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"].contains(
          where: reasons.contains)
    else { return false }
    throw MapReduceError(
      .job,
      "the Kubernetes Job \(objects.name) failed: \(shown.last ?? reasons.suffix(1000).trimmed)")
  }

  /// Says why no pod runs. A Job whose pods are refused neither fails nor says so itself.
  private func checkPods(_ selector: String) throws {
    let pods = try call([
      "get", "pods", selector,
      #"--output=jsonpath={.items[*].kind} {.items[*].status.conditions[?(@.reason=="Unschedulable")].message}"#,
    ]).trimmed
    var reason = pods.split(separator: " ").drop { $0 == "Pod" }.joined(separator: " ")
    if pods.isEmpty {
      let events = try? call([
        "get", "events", "--field-selector=reason=FailedCreate,involvedObject.name=\(objects.name)",
        "--output=jsonpath={.items[0].message}",
      ]).trimmed
      reason =
        events.flatMap { $0.isEmpty ? nil : $0 } ?? "none was created; see kubectl describe job"
    }
    let message = "the Kubernetes Job \(objects.name) lacks pods: \(reason.prefix(600))"
    let isRefused = ["PodSecurity", "must specify"].contains(where: reason.contains)
    if isRefused && objects.isRestricted || pods.isEmpty && .now - created > .seconds(600) {
      throw MapReduceError(.job, message)
    }
    if !reason.isEmpty, reason != obstacle { note(message) }
    obstacle = reason
    if isRefused { throw NotAdmitted() }
  }

  /// A pod's log mixes both streams. The summary of `--json` belongs on standard output.
  private func show(_ log: String) {
    let lines = log.split(separator: "\n").map(String.init)
    for line in lines.dropFirst(lines.starts(with: shown) ? shown.count : 0) {
      if line.hasPrefix("{"), line.contains("\"outputRecords\":") {
        print(line)
      } else {
        note(line)
      }
    }
    if !lines.isEmpty { shown = lines }
  }

  @discardableResult private func call(
    _ arguments: [String], _ input: KubernetesObjects.Object? = nil
  ) throws -> String {
    let process = try PipedProcess(kubectl + arguments)
    if let input { process.input = Array(try JSON.encode(JSONTree(value: input)).utf8) }
    process.endsInput = true
    let deadline = ContinuousClock.now + .seconds(60)
    while process.termination == nil, .now < deadline {
      // Creating and deleting must finish, or the Job would go on unseen.
      if arguments[0] == "get" || arguments[0] == "logs" { try cancellation.check() }
      process.pump(milliseconds: 50)
    }
    guard process.termination == .exited(0) else {
      throw MapReduceError(
        .worker,
        "kubectl \(arguments[0]) failed: \(process.errors.takeLines().last ?? "it timed out")")
    }
    return String(decoding: process.output, as: UTF8.self)
  }
}

/// Nested dictionaries and arrays of encodable values.
private struct JSONTree: Encodable {
  let value: Any

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    switch value {
    case let object as [String: Any]: try container.encode(object.mapValues(JSONTree.init))
    case let array as [Any]: try container.encode(array.map(JSONTree.init))
    case let leaf as any Encodable: try container.encode(leaf)
    default: preconditionFailure("\(type(of: value)) is not encodable")
    }
  }
}
