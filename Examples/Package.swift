// swift-tools-version: 6.2
import PackageDescription

/// To add an example, add a folder beside this file, and a line to `targets` and to ../Package.swift.
func example(_ name: String, _ modules: String...) -> Target {
  let packages = ["Logging": "swift-log", "ServiceLifecycle": "swift-service-lifecycle"]
  return .executableTarget(
    name: name,
    dependencies: modules.map { .product(name: $0, package: packages[$0] ?? "cyclades") },
    path: name,
    swiftSettings: [.swiftLanguageMode(.v6), .strictMemorySafety()])
}

let package = Package(
  name: "examples",
  platforms: [.macOS(.v26)],
  products: [.library(name: "BankState", targets: ["BankState"])],
  dependencies: [
    .package(name: "cyclades", path: "..", traits: ["ServiceLifecycle", "Metrics"]),
    .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
  ],
  targets: [
    example(
      "Tour", "CycladesRing", "CycladesTransport", "CycladesActors", "CycladesMapReduce", "Logging"),
    example("Ring", "CycladesRing"),
    .target(
      name: "BankState", dependencies: [.product(name: "CycladesState", package: "cyclades")],
      path: "Bank/State"),
    .executableTarget(
      name: "BankInMemory",
      dependencies: ["BankState", .product(name: "CycladesState", package: "cyclades")],
      path: "Bank/InMemory"),
    .testTarget(
      name: "BankTests",
      dependencies: [
        "BankState", .product(name: "CycladesState", package: "cyclades"),
        .product(name: "CycladesTesting", package: "cyclades"),
      ], path: "BankTests"),
    example(
      "ReplicatedCounter", "CycladesReplication", "CycladesPaxos", "CycladesTransport", "Logging"),
    example("LockService", "CycladesReplication", "CycladesPaxos", "CycladesTransport", "Logging"),
    example(
      "TicketShop", "CycladesServer", "CycladesClient", "CycladesTransport", "Logging",
      "ServiceLifecycle"),
    // Snippets that the pages quote. They are compiled, but not run.
    .target(
      name: "Manual",
      dependencies: [
        "BankState", .product(name: "CycladesActors", package: "cyclades"),
        .product(name: "CycladesActorJobs", package: "cyclades"),
        .product(name: "CycladesActorTesting", package: "cyclades"),
        .product(name: "CycladesClient", package: "cyclades"),
        .product(name: "CycladesReplicated", package: "cyclades"),
        .product(name: "CycladesRing", package: "cyclades"),
      ], path: "Manual"),
    example("Visits", "CycladesReplicated"),
    example("Orders", "CycladesReplicated"),
    example("ActorWorker", "CycladesActors", "CycladesActorJobs", "Logging"),
    example("Billing", "CycladesActorJobs"),
    example("Carts", "CycladesActors"),
    example("Tutorial", "CycladesActors"),
    example("Transfers", "CycladesActors"),
    example("ScheduledJob", "CycladesReplicated"),
    example("FencingWorker", "CycladesClient", "CycladesReplicated"),
    example("ShardedStock", "CycladesReplicated"),
    example("WordCount", "CycladesMapReduce"),
    example("Revenue", "CycladesMapReduce"),
    example("Echo", "CycladesTransport", "Logging"),
    example("EchoHandler", "CycladesTransport", "Logging"),
    example("Chat", "CycladesTransport", "Logging", "ServiceLifecycle"),
    example("Join", "CycladesMapReduce", "Logging"),
  ]
)
