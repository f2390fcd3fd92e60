// swift-tools-version: 6.2
import PackageDescription

// A package of its own, so that the other examples do not fetch and build Hummingbird.
let package = Package(
  name: "cart-server",
  dependencies: [
    .package(name: "cyclades", path: "../..", traits: ["HTTP", "ServiceLifecycle"]),
    .package(url: "https://github.com/apple/swift-async-algorithms", from: "1.0.0"),
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.0.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.6.0"),
  ],
  targets: [
    .executableTarget(
      name: "CartServer",
      dependencies: [
        .product(name: "AsyncAlgorithms", package: "swift-async-algorithms"),
        .product(name: "CycladesActors", package: "cyclades"),
        .product(name: "Hummingbird", package: "hummingbird"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ],
      path: "Sources")
  ]
)
