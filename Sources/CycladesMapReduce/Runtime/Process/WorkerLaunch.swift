/// The command that starts a worker process.
public struct WorkerLaunch: Sendable, Hashable {
  /// The path of the executable.
  public var program: String
  /// The arguments, which must make the program call `MapReduceWorker.run`.
  public var arguments: [String]

  /// Creates a launch command.
  public init(program: String, arguments: [String]) {
    self.program = program
    self.arguments = arguments
  }

  /// The current executable without arguments, for programs that call `MapReduceWorker.runIfAsked`
  /// first.
  public static let thisProgram = WorkerLaunch(program: "/proc/self/exe", arguments: [])
}
