// swift-tools-version: 6.2
import CompilerPluginSupport
import PackageDescription

// CYCLADES_STRICT=1 (set by the Makefile and CI) turns every warning into an error. Dependents build
// without it, so that a newer compiler's warning never breaks them.
let strict = Context.environment["CYCLADES_STRICT"] != nil

// The Makefile names further groups of targets in CYCLADES_EXTRAS. In this package they share its
// builds of the libraries, and without the variable no dependent sees them.
let extras = Context.environment["CYCLADES_EXTRAS"]?.split(separator: " ") ?? []
let plantsBugs = extras.contains("bugs")

let swiftSettings: [SwiftSetting] =
  [
    .swiftLanguageMode(.v6),
    .strictMemorySafety(),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableExperimentalFeature("Lifetimes"),
  ] + (strict ? [.treatAllWarnings(as: .error)] : [])
  + (plantsBugs ? [.define("PLANTED_BUGS")] : [])

let cSettings: [CSetting] =
  [.enableWarning("all"), .enableWarning("extra"), .define("_GNU_SOURCE")]
  + (strict ? [.treatAllWarnings(as: .error)] : [])

/// A C target: `CSources/<name>` becomes the module `CCyclades<name>`.
func core(
  _ name: String, _ dependencies: [Target.Dependency] = [], _ settings: [CSetting] = [],
  linked: [LinkerSetting] = []
) -> Target {
  .target(
    name: "CCyclades" + name, dependencies: dependencies, path: "CSources/" + name,
    cSettings: cSettings + settings, linkerSettings: linked)
}

func library(_ name: String, _ dependencies: [Target.Dependency] = [], path: String? = nil)
  -> Target
{
  .target(name: name, dependencies: dependencies, path: path, swiftSettings: swiftSettings)
}

/// The tests of `make test` for the library `Cyclades<name>`.
func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
  .testTarget(
    name: "Cyclades\(name)Tests", dependencies: dependencies, path: "Tests/Unit/" + name,
    swiftSettings: swiftSettings)
}

let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let trees = Target.Dependency.product(name: "HashTreeCollections", package: "swift-collections")
let arguments = Target.Dependency.product(
  name: "ArgumentParser", package: "swift-argument-parser")
let lifecycle = Target.Dependency.product(
  name: "ServiceLifecycle", package: "swift-service-lifecycle",
  condition: .when(traits: ["ServiceLifecycle"]))
let metrics = Target.Dependency.product(
  name: "Metrics", package: "swift-metrics", condition: .when(traits: ["Metrics"]))
let metricsTestKit = Target.Dependency.product(
  name: "MetricsTestKit", package: "swift-metrics", condition: .when(traits: ["Metrics"]))
let tracing = Target.Dependency.product(
  name: "Tracing", package: "swift-distributed-tracing", condition: .when(traits: ["Tracing"]))
let inMemoryTracing = Target.Dependency.product(
  name: "InMemoryTracing", package: "swift-distributed-tracing",
  condition: .when(traits: ["Tracing"]))
let syntax = [
  "SwiftParser", "SwiftSyntax", "SwiftSyntaxBuilder", "SwiftSyntaxMacros", "SwiftCompilerPlugin",
].map {
  Target.Dependency.product(name: $0, package: "swift-syntax", condition: .when(traits: ["Macros"]))
}
let macros = Target.Dependency.target(name: "CycladesMacros", condition: .when(traits: ["Macros"]))
let monitor = Target.Dependency.target(name: "CycladesMonitor", condition: .when(traits: ["HTTP"]))
let zlib = Target.Dependency.target(
  name: "CCycladesZlib", condition: .when(traits: ["Compression"]))
let zstd = Target.Dependency.target(
  name: "CCycladesZstd", condition: .when(traits: ["Compression"]))
let archive = Target.Dependency.target(
  name: "CCycladesArchive", condition: .when(traits: ["Archives"]))
let curl = Target.Dependency.target(name: "CCycladesCurl", condition: .when(traits: ["S3"]))
let crypto = Target.Dependency.target(name: "CCycladesOpenSSL", condition: .when(traits: ["S3"]))
let pcre = Target.Dependency.target(name: "CCycladesPCRE2", condition: .when(traits: ["PCRE"]))

let package = Package(
  name: "cyclades",
  // For `Span` and `Synchronization`, in the modules that do not need Linux.
  platforms: [.macOS(.v26)],
  products: [
    .library(name: "Cyclades", targets: ["Cyclades"]),
    .library(name: "CycladesRing", targets: ["CycladesRing"]),
    .library(name: "CycladesTransport", targets: ["CycladesTransport"]),
    .library(name: "CycladesPaxos", targets: ["CycladesPaxos"]),
    .library(name: "CycladesStateMachine", targets: ["CycladesStateMachine"]),
    .library(name: "CycladesState", targets: ["CycladesState"]),
    .library(name: "CycladesReplication", targets: ["CycladesReplication"]),
    .library(name: "CycladesOperations", targets: ["CycladesOperations"]),
    .library(name: "CycladesReplicated", targets: ["CycladesReplicated"]),
    .library(name: "CycladesActors", targets: ["CycladesActors"]),
    .library(name: "CycladesActorJobs", targets: ["CycladesActorJobs"]),
    .library(name: "CycladesActorTesting", targets: ["CycladesActorTesting"]),
    .library(name: "CycladesStore", targets: ["CycladesStore"]),
    .library(name: "CycladesServer", targets: ["CycladesServer"]),
    .library(name: "CycladesClient", targets: ["CycladesClient"]),
    .library(name: "CycladesMapReduce", targets: ["CycladesMapReduce"]),
    .library(name: "CycladesJobs", targets: ["CycladesJobs"]),
    .library(name: "CycladesStatus", targets: ["CycladesStatus"]),
    .library(name: "CycladesTesting", targets: ["CycladesTesting"]),
    .executable(name: "cyclades", targets: ["CycladesCommand"]),
  ],
  traits: [
    .trait(
      name: "Compression",
      description: "MapReduce reads and writes gzip and zstd; needs zlib1g-dev and libzstd-dev."),
    .trait(
      name: "Archives",
      description:
        "MapReduce reads zip, tar, bzip2, xz, lz4; needs libarchive-dev, libbz2-dev, liblz4-dev."),
    .trait(
      name: "S3",
      description: "MapReduce reads and writes s3://; needs libcurl4-openssl-dev, libssl-dev."),
    .trait(
      name: "PCRE", description: "The grep job takes regular expressions; needs libpcre2-dev."),
    .trait(
      name: "ServiceLifecycle",
      description: "Reactors and servers as services of swift-service-lifecycle."),
    // SwiftPM rejects a dependent's manifest that names an unknown trait.
    .trait(name: "TLS", description: "Changes nothing: every product with a port has TLS."),
    .trait(
      name: "Scripts",
      description:
        "The store runs Lua scripts; needs liblua5.1-0-dev, lua-cjson-dev, lua-bitop-dev "
        + "and libssl-dev."),
    .trait(
      name: "HTTP",
      description: "Nodes serve metrics, probes and a page; needs libmicrohttpd-dev."),
    .trait(
      name: "Metrics", description: "Exports reactors' and replicas' metrics to swift-metrics."),
    .trait(
      name: "Tracing", description: "The store's client and actors make tracing spans."),
    .trait(
      name: "Macros", description: "@FastCodable generates fast codecs; builds swift-syntax."),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-log", from: "1.12.0"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.1.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
    .package(url: "https://github.com/apple/swift-metrics", from: "2.5.0"),
    .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.3.0"),
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.6.0"),
    .package(url: "https://github.com/swiftlang/swift-syntax", "600.0.0"..<"604.0.0"),
  ],
  targets: [
    // System libraries.
    .systemLibrary(
      name: "CCycladesXXHash", path: "CSources/CXXHash", pkgConfig: "libxxhash",
      providers: [.apt(["libxxhash-dev"]), .brew(["xxhash"])]),
    .systemLibrary(
      name: "CCycladesLiburing", path: "CSources/CLiburing", pkgConfig: "liburing",
      providers: [.apt(["liburing-dev"])]),
    .systemLibrary(
      name: "CCycladesOpenSSL", path: "CSources/COpenSSL", pkgConfig: "openssl",
      providers: [.apt(["libssl-dev"])]),
    .systemLibrary(
      name: "CCycladesLua", path: "CSources/CLua",
      providers: [.apt(["liblua5.1-0-dev", "lua-cjson-dev", "lua-bitop-dev"])]),
    .systemLibrary(
      name: "CCycladesZlib", path: "CSources/CZlib", pkgConfig: "zlib",
      providers: [.apt(["zlib1g-dev"])]),
    .systemLibrary(
      name: "CCycladesZstd", path: "CSources/CZstd", pkgConfig: "libzstd",
      providers: [.apt(["libzstd-dev"])]),
    .systemLibrary(
      name: "CCycladesArchive", path: "CSources/CArchive",
      providers: [.apt(["libarchive-dev", "libbz2-dev", "liblz4-dev"])]),
    .systemLibrary(
      name: "CCycladesCurl", path: "CSources/CCurl",
      providers: [.apt(["libcurl4-openssl-dev"])]),
    .systemLibrary(
      name: "CCycladesPCRE2", path: "CSources/CPCRE2", providers: [.apt(["libpcre2-dev"])]),

    // The C core, which handles bytes and leaves decisions to Swift.
    core("Buffer"),
    core(
      "Reactor", ["CCycladesBuffer", "CCycladesLiburing", "CCycladesOpenSSL", "CCycladesXXHash"]),
    core("Ring", ["CCycladesXXHash"]),
    core("Wire", ["CCycladesXXHash"]),
    core("Runs", ["CCycladesXXHash"]),
    core("RESP"),
    core("Table", ["CCycladesXXHash"]),
    core("Shuffle", ["CCycladesXXHash"]),
    core("Rows"),
    core("Columns", ["CCycladesBuffer", "CCycladesRows", "CCycladesShuffle"]),
    core("Replay"),
    core("Methods"),
    core("Types"),
    core(
      "Script",
      [
        "CCycladesXXHash",
        .target(name: "CCycladesLua", condition: .when(traits: ["Scripts"])),
        .target(name: "CCycladesOpenSSL", condition: .when(traits: ["Scripts"])),
      ],
      [.define("CYCLADES_SCRIPTS", .when(traits: ["Scripts"]))],
      // Linked statically, because files in CSources/Script replace some members of these archives.
      linked: ["lua5.1-cjson", "lua5.1-bitop", "lua5.1"].map {
        .linkedLibrary(":lib\($0).a", .when(traits: ["Scripts"]))
      }),
    core(
      "HTTP", [], [.define("CYCLADES_HTTP", .when(traits: ["HTTP"]))],
      linked: ["microhttpd", "gnutls"].map { .linkedLibrary($0, .when(traits: ["HTTP"])) }),

    // The Swift libraries, lowest layer first. `make lint` checks these lists against the imports.
    library("CycladesPlanted", path: plantsBugs ? "Tests/Simulation/Bugs" : nil),
    library("CycladesRing", ["CCycladesRing"]),
    library(
      "CycladesTransport",
      [
        "CCycladesBuffer", "CCycladesReactor", "CycladesPlanted", logging, deque, lifecycle,
        metrics,
      ]),
    // Helpers that the server, MapReduce and the tools share.
    library("CycladesSupport", ["CycladesTransport", "CycladesPaxos"]),
    library("CycladesPaxos", ["CCycladesWire", "CycladesPlanted"]),
    library("CycladesStateMachine"),
    .macro(name: "CycladesMacros", dependencies: syntax, swiftSettings: swiftSettings),
    library(
      "CycladesState",
      [
        "CycladesStateMachine", "CycladesPaxos", "CCycladesWire", "CCycladesTypes", macros, trees,
        heap, lifecycle,
      ]),
    library(
      "CycladesReplication",
      [
        "CycladesStateMachine", "CycladesTransport", "CycladesPaxos", "CCycladesWire",
        "CCycladesRuns", "CycladesPlanted", logging, deque, lifecycle,
      ]),
    library(
      "CycladesOperations",
      [
        "CycladesRing", "CycladesState", "CycladesTransport", "CycladesPaxos",
        "CycladesReplication", "CycladesSupport", "CycladesPlanted", logging,
      ]),
    .target(
      name: "CycladesMonitor",
      dependencies: ["CycladesTransport", "CCycladesHTTP", "CycladesSupport", logging],
      resources: ["html", "css", "js"].map { .embedInCode("Page/page." + $0) },
      swiftSettings: swiftSettings),
    library(
      "CycladesReplicated",
      [
        "CycladesStateMachine", "CycladesState", "CycladesTransport", "CycladesPaxos",
        "CycladesReplication", "CycladesOperations", "CycladesRing", "CycladesPlanted", monitor,
        logging, lifecycle,
      ]),
    library(
      "CycladesActors",
      [
        "CycladesState", "CycladesTransport", "CycladesReplication", "CycladesReplicated",
        "CycladesPaxos", "CycladesOperations", "CycladesSupport", "CCycladesMethods",
        "CycladesPlanted", logging, deque, heap, trees, lifecycle, tracing,
      ]),
    library(
      "CycladesActorTesting",
      [
        "CycladesActors", "CycladesOperations", "CycladesPaxos", "CycladesReplicated",
        "CycladesReplication", "CycladesTesting",
        "CycladesTransport", logging,
      ]),
    library(
      "CycladesStore",
      [
        "CycladesRing", "CycladesTransport", "CycladesPaxos", "CycladesStateMachine",
        "CCycladesRESP", "CCycladesScript", "CCycladesTable", "CycladesPlanted", deque,
      ]),
    library(
      "CycladesStatus",
      [
        "CycladesStateMachine", "CycladesTransport", "CycladesOperations", "CycladesStore",
        "CycladesPlanted", "CycladesSupport", deque, logging,
      ]),
    library(
      "CycladesServer",
      [
        "CycladesRing", "CycladesTransport", "CycladesPaxos", "CycladesReplication",
        "CycladesOperations", "CycladesStore", "CycladesStatus", "CycladesSupport",
        "CCycladesOpenSSL", "CycladesPlanted", logging, deque, lifecycle,
      ]),
    library(
      "CycladesClient", ["CycladesTransport", "CCycladesRESP", logging, deque, lifecycle, tracing]),
    library(
      "CycladesMapReduce",
      [
        "CycladesTransport", "CycladesPaxos", "CycladesReplication", "CycladesState",
        "CycladesSupport", "CCycladesShuffle", "CCycladesRows", "CCycladesColumns", zlib, zstd,
        archive, curl, pcre, crypto, logging, deque, arguments,
      ]),
    // Connects MapReduce to the store, so that neither has to import the other.
    library(
      "CycladesJobs",
      [
        "CycladesRing", "CycladesTransport", "CycladesReplication", "CycladesStore",
        "CycladesStatus", "CycladesClient", "CycladesMapReduce", "CycladesSupport", logging,
      ]),
    // The same for actors, so that an app without jobs does not compile MapReduce.
    library(
      "CycladesActorJobs",
      ["CycladesActors", "CycladesMapReduce", "CycladesState", "CycladesSupport", logging]),
    library(
      "CycladesTesting",
      [
        "CycladesTransport", "CycladesPaxos", "CycladesReplication", "CycladesState",
        "CCycladesReplay", logging,
      ]),
    library(
      "Cyclades",
      [
        "CycladesRing", "CycladesTransport", "CycladesPaxos", "CycladesReplication",
        "CycladesReplicated", "CycladesStore", "CycladesServer", "CycladesClient",
        "CycladesMapReduce", "CycladesJobs", "CycladesActors", "CycladesActorJobs",
      ]),
    // The subcommands that run no node of the store, which compile beside the server.
    library(
      "CycladesTools",
      [
        "CycladesRing", "CycladesTransport", "CycladesPaxos", "CycladesReplication",
        "CycladesStore", "CycladesStatus", "CycladesClient", "CycladesMapReduce", "CycladesJobs",
        "CycladesSupport", "CycladesMonitor", "CycladesOperations", "CycladesState",
        "CycladesStateMachine", "CycladesActors", logging, deque, arguments,
      ]),
    .executableTarget(
      name: "CycladesCommand",
      dependencies: [
        "CycladesTransport", "CycladesPaxos", "CycladesReplication", "CycladesOperations",
        "CycladesStore", "CycladesServer", "CycladesMapReduce", "CycladesStatus", "CycladesSupport",
        "CycladesTools", "CycladesMonitor", logging, arguments,
      ],
      swiftSettings: swiftSettings),

    // Test equipment, which no product has.
    .target(name: "CCycladesTesting", path: "Tests/Unit/CSupport", cSettings: cSettings),
    library(
      "CycladesGroupSimulator", ["CycladesPaxos", "CycladesPlanted", "CycladesTesting", heap],
      path: "Tests/Simulation/Groups"),
    library(
      "CycladesSimulator",
      [
        "CycladesClient", "CycladesGroupSimulator", "CycladesPaxos", "CycladesReplication",
        "CycladesServer", "CycladesStore", "CycladesTesting", "CycladesTransport", logging,
      ], path: "Tests/Simulation/Nodes"),

    tests("Ring", ["CycladesRing"]),
    tests("Transport", ["CycladesSupport", "CCycladesTesting", "CycladesTransport", logging]),
    tests("Paxos", ["CycladesTesting", "CycladesGroupSimulator", "CycladesPaxos"]),
    tests("State", ["CycladesPaxos", "CycladesState"]),
    tests(
      "Replication",
      [
        "CycladesTransport", "CycladesPaxos", "CycladesSupport", "CCycladesWire", "CycladesPlanted",
        "CycladesReplication", logging,
      ]),
    tests(
      "Replicated",
      [
        "CycladesState", "CycladesRing", "CycladesTransport", "CycladesPaxos",
        "CycladesReplication", "CycladesOperations", "CycladesSupport", "CycladesReplicated",
        logging, lifecycle, metrics, metricsTestKit,
      ]),
    tests(
      "Actors",
      [
        "CycladesActorTesting", "CycladesOperations", "CycladesPaxos", "CycladesReplication",
        "CycladesState", "CycladesSupport", "CycladesTransport", "CycladesActors",
        "CycladesReplicated",
        "CycladesPlanted", logging, metrics, metricsTestKit, tracing, inMemoryTracing,
      ]),
    tests(
      "Simulator",
      ["CycladesTransport", "CycladesState", "CycladesTesting", "CycladesSimulator", logging]),
    tests(
      "Store",
      [
        "CycladesRing", "CycladesPaxos", "CycladesSimulator", "CycladesStateMachine",
        "CycladesTransport", "CycladesStore",
      ]),
    tests(
      "Server",
      [
        "CycladesTransport", "CycladesPaxos", "CycladesReplication", "CycladesStore",
        "CycladesClient", "CycladesOperations", "CycladesSupport", "CycladesStatus",
        "CycladesServer", logging, tracing, inMemoryTracing,
      ]),
    tests("Client", ["CycladesClient"]),
    tests(
      "MapReduce",
      [
        "CycladesTransport", "CycladesPaxos", "CycladesReplication", "CycladesSupport",
        "CycladesState", "CCycladesShuffle", "CCycladesTesting", "CycladesMapReduce", logging,
      ]),
    tests(
      "Jobs",
      [
        "CycladesTransport", "CycladesPaxos", "CycladesReplication", "CycladesServer",
        "CycladesClient", "CycladesMapReduce", "CycladesJobs", logging, arguments,
      ]),
    tests(
      "Command",
      [
        "CycladesRing", "CycladesTransport", "CycladesPaxos", "CycladesReplication",
        "CycladesStore", "CycladesServer", "CycladesSupport", "CycladesTools", "CycladesMapReduce",
        "CycladesStatus", "CycladesState", "CycladesCommand", logging, arguments,
      ]),
  ],
  cLanguageStandard: .gnu17
)

let appSettings: [SwiftSetting] = [.swiftLanguageMode(.v6), .strictMemorySafety()]

/// A program. Only a benchmark may use more than the public API, for its counters. Its folder gives it its name.
func program(
  _ path: String, _ dependencies: [Target.Dependency] = [], _ settings: [SwiftSetting] = []
) -> Target {
  .executableTarget(
    name: path.split(separator: "/").dropFirst().joined(), dependencies: dependencies, path: path,
    packageAccess: path.hasPrefix("Benchmarks"), swiftSettings: appSettings + settings)
}

/// A library for such programs.
func module(
  _ path: String, _ dependencies: [Target.Dependency] = [], _ settings: [SwiftSetting] = []
)
  -> Target
{
  .target(
    name: path.split(separator: "/").dropFirst().joined(), dependencies: dependencies, path: path,
    packageAccess: false, swiftSettings: appSettings + settings)
}

// Examples/Package.swift builds the same as a dependent does, and has their exact dependencies.
if extras.contains("examples") {
  let all: [Target.Dependency] = [
    "Cyclades", "CycladesActors", "CycladesActorJobs", logging, lifecycle,
  ]
  package.targets += [
    "ActorWorker", "Billing", "Carts", "Chat", "Echo", "EchoHandler", "FencingWorker", "Join",
    "LockService",
    "Orders", "ReplicatedCounter", "Revenue", "Ring", "ScheduledJob", "ShardedStock", "TicketShop",
    "Transfers", "Tutorial", "Visits", "WordCount",
  ].map { program("Examples/" + $0, all) }
  package.targets += [
    program(
      "Examples/Tour",
      ["CycladesRing", "CycladesTransport", "CycladesActors", "CycladesMapReduce", logging]),
    program("Tests/System/RowShapes", ["CycladesMapReduce"]),
    module("Examples/Bank/State", ["CycladesState"]),
    module("Examples/Manual", all + ["BankState", "CycladesActorTesting"]),
    program("Examples/Bank/InMemory", ["BankState", "CycladesState"]),
    .testTarget(
      name: "BankTests", dependencies: ["BankState", "CycladesState", "CycladesTesting"],
      path: "Examples/BankTests", packageAccess: false),
  ]
}

// Benchmarks/Package.swift has the one that needs SwiftNIO.
if extras.contains("benchmarks") {
  let core: [Target.Dependency] = ["CycladesReplication", "CycladesTransport"]
  // The declaration needs the macro's plugin, and so swift-syntax. The programs can do without it.
  let macro: [SwiftSetting] = extras.contains("macro") ? [.define("Macros")] : []
  package.targets += [
    module("Benchmarks/CRivals"),
    module("Benchmarks/CountAllocations"),
    module("Benchmarks/FastCodableMacro", ["CycladesState"], macro),
    module("Benchmarks/Measure"),
    program("Benchmarks/actor-backup", ["CycladesActors", logging]),
    program("Benchmarks/actor-upkeep", ["CycladesActors", logging]),
    program("Benchmarks/cold-actors", ["CycladesActorJobs", "CycladesActors", logging]),
    program("Benchmarks/bench-ring", ["CRivals", "Measure", "CycladesRing"]),
    program(
      "Benchmarks/bench-transport",
      ["Measure", "transport-load", "transport-raw", "transport-cyclades"]),
    program(
      "Benchmarks/count-allocations",
      core + ["CountAllocations", "CycladesClient", "CycladesReplicated", "FastCodableMacro"]),
    program(
      "Benchmarks/ladder",
      core + [
        "CycladesActors", "CycladesOperations", "CycladesPaxos", "CycladesReplicated",
        "FastCodableMacro", logging,
      ],
      macro),
    program("Benchmarks/large-state", ["CycladesReplicated", logging]),
    program(
      "Benchmarks/mapreduce-jobs", ["CycladesMapReduce", logging],
      [.enableExperimentalFeature("Lifetimes")]),
    program("Benchmarks/paxos-raw"),
    program(
      "Benchmarks/paxos-replica",
      core + ["CountAllocations", "CycladesPaxos", "CycladesStore", logging]),
    program("Benchmarks/store-client", ["CycladesClient"]),
    program("Benchmarks/store-latency"),
    program("Benchmarks/table-jobs", ["CycladesMapReduce"]),
    program("Benchmarks/transport-cyclades", ["CountAllocations", "CycladesTransport", logging]),
    program("Benchmarks/transport-load", ["CCycladesXXHash"]),
    program("Benchmarks/transport-raw", ["CCycladesLiburing"]),
    program(
      "Benchmarks/width",
      ["CycladesActors", "CycladesClient", "CycladesReplicated", "CycladesRing", logging]),
  ]
}

if extras.contains("checks") || extras.contains("slow-tests") {
  package.targets.append(
    .executableTarget(
      name: "cyclades-checks",
      dependencies: [
        "CycladesClient", "CycladesMapReduce", "CycladesPaxos", "CycladesReplication",
        "CycladesServer", "CycladesSimulator", "CycladesStatus", "CycladesStore", "CycladesTools",
        "CycladesTransport", "CycladesGroupSimulator", "CycladesPlanted", "CycladesTesting",
        arguments, logging,
      ], path: "Tests/System/Checks", swiftSettings: swiftSettings))
}

if plantsBugs {
  package.targets.append(
    .executableTarget(
      name: "actor-bugs",
      dependencies: [
        "CycladesActorTesting", "CycladesActors", "CycladesOperations", "CycladesPlanted",
        "CycladesState",
      ],
      path: "Tests/Simulation/Actors", swiftSettings: swiftSettings))
}

/// Tests that `make test` neither compiles nor runs. They use the helpers of its target of that name.
func furtherTests(_ folder: String, _ name: String, _ dependencies: [Target.Dependency]) -> Target {
  .testTarget(
    name: "Cyclades\(folder)\(name)Tests",
    dependencies: [.byName(name: "Cyclades\(name)Tests")] + dependencies,
    path: "Tests/\(folder)/\(name)", swiftSettings: swiftSettings)
}

if extras.contains("medium-tests") {
  let medium = { furtherTests("Medium", $0, $1) }
  package.targets += [
    medium(
      "Actors",
      [
        "CycladesActorJobs", "CycladesActorTesting", "CycladesActors", "CycladesOperations",
        "CycladesPaxos",
        "CycladesReplicated", "CycladesReplication", "CycladesState", "CycladesSupport",
        "CycladesTransport", logging,
      ]),
    medium(
      "Command",
      [
        "CycladesActors", "CycladesCommand", "CycladesOperations", "CycladesPaxos",
        "CycladesServer",
        "CycladesSupport", "CycladesTools", "CycladesTransport", arguments, logging,
      ]),
    medium(
      "MapReduce",
      [
        "CCycladesShuffle", "CycladesMapReduce", "CycladesPaxos", "CycladesTransport",
        "CycladesReplication",
      ]),
    medium("Replicated", ["CycladesReplicated"]),
    medium(
      "Replication",
      ["CycladesPaxos", "CycladesReplication", "CycladesTransport", "CycladesPlanted"]),
    medium(
      "Server",
      [
        "CycladesPaxos", "CycladesReplication", "CycladesServer", "CycladesStore",
        "CycladesSupport", "CycladesTransport", logging,
      ]),
    medium("State", ["CycladesState"]),
    medium("Store", ["CycladesSimulator", "CycladesStateMachine", "CycladesStore"]),
    medium("Transport", ["CycladesTransport", logging]),
  ]
}

if extras.contains("slow-tests") {
  let slow = { furtherTests("Slow", $0, $1) }
  package.targets += [
    slow(
      "Actors",
      [
        "CycladesActorTesting", "CycladesActors", "CycladesSupport", "CycladesTransport",
        "CycladesPlanted", logging,
      ]),
    slow(
      "Command",
      [
        arguments, "CycladesCommand", "CycladesMapReduce", "CycladesPaxos", "CycladesReplication",
        "CycladesServer", "CycladesStore", "CycladesSupport", "CycladesTools", "CycladesTransport",
        logging,
      ]),
    slow(
      "Jobs",
      [
        "CycladesClient", "CycladesJobs", "CycladesMapReduce", "CycladesServer",
        "CycladesTransport",
      ]),
    slow(
      "MapReduce",
      [
        "CycladesMapReduce", "CycladesPaxos", "CycladesReplication", "CycladesSupport",
        "CycladesTransport", logging,
      ]),
    slow("Paxos", ["CycladesPaxos", "CycladesGroupSimulator", "CycladesPlanted"]),
    slow(
      "Replicated",
      [
        "CycladesPaxos", "CycladesReplicated", "CycladesReplication", "CycladesState",
        "CycladesTransport", "CycladesPlanted",
      ]),
    slow(
      "Replication",
      [
        "CycladesPaxos", "CycladesReplication", "CycladesSupport", "CycladesTransport",
        "CycladesPlanted", logging,
      ]),
    slow("Ring", ["CycladesRing"]),
    slow(
      "Server",
      [
        "CycladesClient", "CycladesPaxos", "CycladesReplication", "CycladesServer", "CycladesStore",
        "CycladesSupport", "CycladesTransport", logging,
      ]),
    slow(
      "Simulator",
      [
        "CycladesSimulator", "CycladesState", "CycladesTesting", "CycladesPlanted",
        "cyclades-checks", arguments,
      ]),
    slow("Store", ["CycladesRing", "CycladesSimulator", "CycladesStateMachine", "CycladesStore"]),
    slow("Transport", ["CCycladesTesting", "CycladesTransport", logging]),
  ]
}

// Builds for sanitizers and for the macro compile only the tests that they run. CYCLADES_TESTED has
// words such as `Ring`, for that library's tests, or `Server:Support,StartTests.swift` for some files.
if let words = Context.environment["CYCLADES_TESTED"]?.split(separator: " ") {
  let parts = words.map { $0.split(separator: ":") }
  package.targets = package.targets.filter { target in
    guard target.isTest else { return true }
    guard let part = parts.first(where: { target.name == "Cyclades\($0[0])Tests" }) else {
      return false
    }
    target.sources = part.dropFirst().first?.split(separator: ",").map(String.init)
    return true
  }
}
