/// A job that filters or rewrites the rows of a table. It has no reduce, and its rows keep their order.
///
/// ```swift
/// struct Large: MapJob {
///   struct Sale: PlainRecord { var id: Int, amount: FixedDecimal }
///   static let name = "large"
///
///   init(arguments: [String]) {}
///
///   func map(_ sale: Sale, emit: (Sale) throws -> Void) throws {
///     if sale.amount > 1000 { try emit(sale) }
///   }
/// }
/// ```
public protocol MapJob: SendableMetatype {
  /// A row of the input, as for ``TypedJob/Row``.
  associatedtype Row: Decodable
  /// A row of the output. Each of its properties is a column.
  associatedtype Output: Codable & SendableMetatype

  /// The stable name that selects the job on command lines and between processes.
  static var name: String { get }

  /// The counters that the job increments, at most 16.
  static var counters: [JobCounter] { get }

  /// The decimal places of a `FixedDecimal` or `Decimal` in Parquet output. The default is 18.
  static var decimalPlaces: Int { get }

  /// Creates the job from its arguments.
  init(arguments: [String]) throws

  /// Emits the results of one row. Throwing marks the row as bad, and takes back its results and counts.
  mutating func map(_ row: Row, emit: (Output) throws -> Void) throws
}

extension MapJob {
  /// No counters.
  public static var counters: [JobCounter] { [] }

  /// 18.
  public static var decimalPlaces: Int { 18 }
}

extension JobRegistry {
  /// Registers a job without a reduce, replacing any job of the same name.
  @inlinable public mutating func register<Job: MapJob>(_ job: Job.Type) {
    let code = JobCode(TypedDescription(job)) { setup in
      let task = MapJobTask(try Job(arguments: setup.arguments))
      let results = try RowResults<Job.Output>(Job.name, decimalPlaces: Job.decimalPlaces, setup)
      return results.code { work in
        let (rows, sink) = try (TypedRows<Job.Row>(), RowSink(results, work))
        var map = TypedMap(flush: { try sink.flush(isLast: $0) }) { reader in
          rows.forEach(in: reader) { row in try sink.map { try task.state.job.map(row, emit: $0) } }
        }
        map.rowHandlers = [
          RowHandler<Job.Row> { row in try sink.map { try task.state.job.map(row, emit: $0) } }
        ]
        return map
      }
    }
    add(code.keepingOrder())
  }
}

/// One task's instance of a `MapJob`.
@usableFromInline final class MapJobTask<Job: MapJob> {
  @safe @exclusivity(unchecked) @usableFromInline var state: JobState<Job>

  @inlinable init(_ job: Job) { state = JobState(job: job) }
}

extension TypedDescription {
  @usableFromInline init<Job: MapJob>(_: Job.Type) {
    self.init(
      name: Job.name, counters: Job.counters, rows: [Job.Row.self], others: [Job.Output.self])
  }
}

extension JobCode {
  @usableFromInline func keepingOrder() -> JobCode {
    var code = self
    code.keepsInputOrder = { _ in true }
    return code
  }
}
