import Foundation

struct Options {
  private static let usage = """
    usage: make tour ARGS="[--port NUMBER] [FILE...]"

      FILE           Files or folders whose words to count; by default the clone's LICENSE.
                     In folders, names that begin with . or _ are skipped.
                     Put a name with spaces in single quotes. `--input FILE` is the same.
      --port NUMBER  Use this port of 127.0.0.1 and the next three, instead of any free ones.
    """

  private(set) var files: [String] = []
  private(set) var port: UInt16?

  init(_ arguments: ArraySlice<String>) throws {
    var rest = arguments.flatMap {
      $0.hasPrefix("--") ? $0.split(separator: "=", maxSplits: 1).map(String.init) : [$0]
    }[...]
    while let argument = rest.popFirst() {
      switch argument {
      case "-h", "--help":
        say(Self.usage)
        exit(0)
      case "--port":
        port = rest.popFirst().flatMap { UInt16($0) }
        guard (1...65532).contains(port ?? 0) else {
          throw Failure("--port needs a number from 1 to 65532")
        }
      case "--input":
        guard let file = rest.popFirst() else { throw Failure("--input needs a file") }
        files.append(file)
      case _ where argument.hasPrefix("-"):
        throw Failure("unknown option \(argument)\n\(Self.usage)")
      default:
        files.append(argument)
      }
    }
    if files.isEmpty {
      files = [URL(filePath: #filePath).appending(path: "../../../../LICENSE").standardized.path]
    }
    // The job would say so too, but only at the last stop.
    for file in files {
      if let cause = Self.problem(with: file) {
        throw Failure("cannot read '\(file)': \(cause)\n\(Self.usage)")
      }
    }
  }

  private static func problem(with file: String) -> String? {
    guard FileManager.default.fileExists(atPath: file) else { return "no such file" }
    guard FileManager.default.isReadableFile(atPath: file) else { return "permission denied" }
    let target = URL(filePath: file).resolvingSymlinksInPath().path
    let type =
      try? FileManager.default.attributesOfItem(atPath: target)[.type] as? FileAttributeType
    if type == .typeRegular || type == .typeDirectory { return nil }
    return "it is a pipe or a device. Save its text in a file"
  }
}
