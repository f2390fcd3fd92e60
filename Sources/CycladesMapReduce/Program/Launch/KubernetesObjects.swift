internal import CycladesTransport

/// The indexed Job of a launch, and the Service and Secret that it owns.
struct KubernetesObjects {
  typealias Object = [String: Any]

  private(set) var isRestricted = false
  private(set) var name = "cyclades-\(String(UInt32.random(in: 0...UInt32.max), radix: 16))"
  private let plan: LaunchPlan
  private let image: String
  private let memoryBytes: Int
  private let volumes: [(claim: String, path: String)]
  private let arguments: [String]
  /// The credentials of S3 and of stores, which pods get as environment variables.
  private var logins: [String: String]
  private let secret: LaunchSecret

  private static let secretFolder = "/run/cyclades"

  init(_ plan: LaunchPlan, _ job: JobConfiguration, prefix: [String]) throws {
    guard let image = plan.image else {
      throw MapReduceError(
        .usage, "--launch kubernetes needs --image: an image whose entry point is this program")
    }
    (self.plan, self.image, memoryBytes) = (plan, image, job.memoryBytes)
    let volumes = try plan.volumes.map { text in
      let sides = text.split(separator: ":", maxSplits: 1).map(String.init)
      guard sides.count == 2, sides[1].hasPrefix("/") else {
        throw MapReduceError(.usage, "--volume '\(text)' is not CLAIM:/PATH")
      }
      return (claim: sides[0], path: sides[1].hasSuffix("/") ? sides[1] : sides[1] + "/")
    }
    let paths = job.inputs + [job.output]
    for path in paths
    where !path.contains("://") && !volumes.contains(where: { "\(path)/".hasPrefix($0.path) }) {
      throw MapReduceError(
        .usage, "pods cannot reach '\(path)'; use s3://, or a path in a --volume CLAIM:/PATH")
    }
    self.volumes = volumes
    logins = paths.contains { $0.hasPrefix("s3") } ? try S3Settings().variables : [:]
    if paths.contains(where: { $0.hasPrefix("redis://") }) {
      for name in ["CYCLADES_USER", "CYCLADES_PASSWORD", "CYCLADES_INSECURE"] {
        logins[name] = environmentVariable(name)
      }
    }
    secret = try LaunchSecret()
    arguments = prefix + LaunchedTask.arguments(.kubernetes, job)
  }

  /// Fits the pods to the restricted Pod Security Standard and to quotas, under a new name.
  mutating func restrict() { (name, isRestricted) = (name + "r", true) }

  /// This command, without the options for kubectl, which may hold a token, and without the path of
  /// the secret on this machine.
  private static var driverArguments: [String] {
    let local = ["--launch-option", "--secret-file"]
    return zip(CommandLine.arguments, CommandLine.arguments.dropFirst())
      .filter { !local.contains($0) && !local.contains(where: $1.hasPrefix) }.map { $1 }
  }

  /// It succeeds when pod 0 does, and fails when a pod reports an error. Other pods that end are
  /// replaced.
  var job: Object {
    let failure: Object = [
      "action": "FailJob", "onExitCodes": ["operator": "In", "values": [1, 64]] as Object,
    ]
    let spec: Object = [
      "completionMode": "Indexed", "completions": plan.workers, "parallelism": plan.workers,
      "backoffLimit": 4 * plan.workers, "ttlSecondsAfterFinished": 3600,
      "successPolicy": ["rules": [["succeededIndexes": "0"]]],
      "podFailurePolicy": ["rules": [failure]],
      "template": ["spec": pod],
    ]
    return ["apiVersion": "batch/v1", "kind": "Job", "metadata": ["name": name], "spec": spec]
  }

  private var pod: Object {
    let address: Object = [
      "name": "POD_IP", "valueFrom": ["fieldRef": ["fieldPath": "status.podIP"]],
    ]
    let files = secret.variables(file: "\(Self.secretFolder)/secret")
    var variables = [address]
    for (key, value) in files.sorted(by: { $0.key < $1.key }) {
      variables.append(["name": key, "value": value])
    }
    for key in logins.keys.sorted() {
      variables.append(["name": key, "valueFrom": ["secretKeyRef": ["name": name, "key": key]]])
    }
    let source: Object = ["secretName": name, "items": [["key": "secret", "path": "secret"]]]
    let secretVolume: Object = ["name": "secret", "secret": source]
    let secretMount = ["name": "secret", "mountPath": Self.secretFolder]
    let mounts = volumes.indices.map { ["name": "volume-\($0)", "mountPath": volumes[$0].path] }
    let claims: [Object] = volumes.indices.map {
      ["name": "volume-\($0)", "persistentVolumeClaim": ["claimName": volumes[$0].claim]]
    }
    // Kubernetes expands $(NAME) in arguments.
    let escaped = (arguments + ["\(name)-0.\(name)"] + Self.driverArguments).map {
      $0.replacing("$", with: "$$")
    }
    let requests = ["cpu": "1", "memory": "\(memoryBytes >> 20 + 256)Mi"]
    let security: Object = [
      "runAsNonRoot": true, "runAsUser": 10001, "allowPrivilegeEscalation": false,
      "capabilities": ["drop": ["ALL"]], "seccompProfile": ["type": "RuntimeDefault"],
    ]
    let container: Object = [
      "name": "cyclades", "image": image, "args": escaped, "env": variables,
      "volumeMounts": mounts + [secretMount],
      "resources": ["requests": requests, "limits": isRestricted ? requests : [:]],
      "securityContext": isRestricted ? security : [:],
      "terminationMessagePolicy": "FallbackToLogsOnError",
    ]
    return [
      "restartPolicy": "Never", "subdomain": name, "automountServiceAccountToken": false,
      "containers": [container], "volumes": claims + [secretVolume],
    ]
  }

  /// The objects that are deleted with the Job of this ID.
  func dependents(of uid: String) -> Object {
    let owner = ["apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": uid]
    let metadata: Object = ["name": name, "ownerReferences": [owner]]
    let spec: Object = [
      "clusterIP": "None", "publishNotReadyAddresses": true,
      "selector": ["batch.kubernetes.io/job-name": name],
    ]
    let secrets = logins.merging(["secret": secret.text]) { $1 }
    let items: [Object] = [
      ["apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": secrets],
      ["apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec],
    ]
    return ["apiVersion": "v1", "kind": "List", "items": items]
  }
}
