import CycladesMapReduce
import FastCodableMacro
import FoundationEssentials

#if Macros
  /// `Sessions` with the macro. Its values cannot be combined.
  struct MacroSessions: MultiRowJob {
    @FastCodable struct Row { var userId: Int, at: Date }

    static let name = "sessions-macro"
    static let resultLayout = ResultLayout.columns

    init(arguments: [String]) {}

    func map(_ row: Row, emit: (Int, Date) throws -> Void) throws { try emit(row.userId, row.at) }

    func reduce(_ user: Int, _ times: some Sequence<Date>, emit: (Sessions.Session) throws -> Void)
      throws
    {
      try Sessions(arguments: []).reduce(user, times, emit: emit)
    }
  }
#endif
