// swift-tools-version: 6.2
import PackageDescription

// The peer of the transport's benchmark. It is a package of its own, so that nothing else fetches
// SwiftNIO. The other benchmarks are extras of ../Package.swift.
let package = Package(
  name: "benchmarks",
  dependencies: [.package(url: "https://github.com/apple/swift-nio", from: "2.101.0")],
  targets: [
    .executableTarget(
      name: "transport-nio",
      dependencies: [
        .product(name: "NIOCore", package: "swift-nio"),
        .product(name: "NIOPosix", package: "swift-nio"),
      ],
      path: "transport-nio", swiftSettings: [.swiftLanguageMode(.v6), .strictMemorySafety()])
  ]
)
