/// A command being executed. Argument 0 is the first one after the command's name.
struct Invocation: ~Escapable {
  let command: Command
  let arguments: Arguments
  /// Log time in milliseconds.
  let time: Int64
  /// The slot of the log entry, or the last one applied.
  let slot: UInt64
  let version: RESPVersion
  /// Whether it is applied from the log, and so must give the same result on all replicas.
  let isLogged: Bool
  /// Whether it is the retry of a blocked command; see `PackedCommand.noteWait(in:)`.
  let hasWaited: Bool
  /// Whether it is a script whose commands must not allocate.
  let isShortOfMemory: Bool
  /// The selected database, for scripts and for commands without keys.
  let database: Int

  @_lifetime(copy arguments)
  init(
    command: Command, arguments: Arguments, time: Int64, slot: UInt64, version: RESPVersion,
    isLogged: Bool, hasWaited: Bool = false, isShortOfMemory: Bool = false,
    database: Int = 0
  ) {
    self.command = command
    self.arguments = arguments
    self.time = time
    self.slot = slot
    self.version = version
    self.isLogged = isLogged
    self.hasWaited = hasWaited
    self.isShortOfMemory = isShortOfMemory
    self.database = database
  }

  var count: Int { arguments.count }

  subscript(_ index: Int) -> RawSpan {
    @_lifetime(copy self)
    get { arguments[index] }
  }
}
