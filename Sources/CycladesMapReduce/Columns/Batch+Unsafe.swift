internal import CCycladesColumns
internal import CycladesReplication
import Glibc

/// Some rows of a table: the memory of their columns, which of them are live, and the loops that
/// make columns from columns.
@safe final class Batch {
  let raw: UnsafeMutablePointer<cyc_batch> = unsafe cyc_batch_create(Batch.bigArithmetic)

  static let capacity = Int(CYC_BATCH_ROWS)

  static var bigArithmetic: cyc_big_arithmetic {
    { operation, a, b, out in
      let left = BigDecimal(plain: unsafe String(cString: a.unsafelyUnwrapped))
      let right = BigDecimal(plain: unsafe String(cString: b.unsafelyUnwrapped))
      let result =
        switch Unicode.Scalar(operation) {
        case "+": left + right
        case "-": left - right
        case "*": left * right
        default: left.divided(by: Int(right.mantissa(places: 0) ?? 1))
        }
      let text = result.description
      precondition(text.utf8.count < CYC_NUMBER_BYTES, "operands exceed the limit on digits")
      unsafe strcpy(out.unsafelyUnwrapped, text)
    }
  }

  deinit { unsafe cyc_batch_destroy(raw) }

  // MARK: Rows

  var count: Int {
    get { unsafe Int(raw.pointee.count) }
    set { unsafe raw.pointee.count = UInt32(newValue) }
  }

  func reset() { unsafe cyc_batch_reset(raw) }
  func isLive(_ row: Int) -> Bool { unsafe raw.pointee.live[row] != 0 }
  func setLive(_ row: Int, _ isLive: Bool) { unsafe raw.pointee.live[row] = isLive ? 1 : 0 }

  /// Chooses the live rows for the operators, and returns their number.
  @discardableResult func select() -> Int {
    unsafe cyc_batch_select(raw)
    return unsafe Int(raw.pointee.selected_count)
  }

  /// Chooses other rows, which are in ascending order.
  func select(_ rows: [Int]) {
    for index in rows.indices { unsafe raw.pointee.selected[index] = UInt32(rows[index]) }
    unsafe raw.pointee.selected_count = UInt32(rows.count)
  }

  /// The live rows that the last loop could not handle. Call it after each loop that has such rows.
  func takeIrregular() -> [Int] {
    let count = unsafe Int(raw.pointee.irregular_count)
    unsafe raw.pointee.irregular_count = 0
    return (0..<count).map { unsafe Int(raw.pointee.irregular[$0]) }
  }

  func keep(_ outcomes: Outcomes, _ a: Column, _ b: Column) {
    unsafe cyc_filter(raw, a.raw, b.raw, outcomes.rawValue)
  }

  func keep(nulls: Bool, of column: Column) { unsafe cyc_filter_nulls(raw, column.raw, nulls) }

  /// The live rows in which one of the columns is null.
  func rowsWithNull(in columns: [Column]) -> [Int] {
    let nullable = columns.filter(\.mayHaveNulls)
    guard !nullable.isEmpty else { return [] }
    return (0..<count).filter { row in isLive(row) && nullable.contains { $0.isNull(row) } }
  }

  /// The live rows whose digits have another order than their bytes, as in $9 and $10.
  func misordered(_ a: Column, _ b: Column) -> [Int] {
    unsafe cyc_find_misordered(raw, a.raw, b.raw)
    return takeIrregular()
  }

  // MARK: Columns

  func nulls(_ type: StoredType) -> Column {
    var column = unsafe Column(cyc_nulls(raw, type.layout), type)
    unsafe column.raw.scale = Int32(type.scale)
    return column
  }

  /// Nulls that `cyc_set_number` can replace.
  func nullNumbers() -> Column {
    var column = nullable(nulls(.number))
    let scales = unsafe cyc_nulls(raw, CYC_EXACT).values
    unsafe column.raw.scales = scales?.assumingMemoryBound(to: Int16.self)
    return column
  }

  func nullable(_ column: Column) -> Column {
    unsafe Column(cyc_nullable(raw, column.raw), column.type)
  }

  func withoutNaN(_ column: Column) -> Column {
    unsafe Column(cyc_without_nan(raw, column.raw), column.type)
  }

  /// A result with too many digits is irregular.
  func calculate(_ operation: Unicode.Scalar, _ a: Column, _ b: Column) -> Column {
    unsafe Column(cyc_calculate(raw, UInt8(ascii: operation), a.raw, b.raw), .number)
  }

  /// A value that the type cannot hold is irregular. Local times become instants in `zone`, and
  /// instants are printed in it.
  func convert(_ column: Column, to type: StoredType, zone: Zone? = nil) -> Column {
    let from = column.type
    if from == type { return column }
    var result = unsafe column.raw
    if type.isWideDecimal {
      unsafe result = cyc_print(raw, cyc_to_numbers(raw, result), StoredType.number.raw, nil)
    } else if type.layout == CYC_BYTES {
      if from.kind != type.kind { unsafe result = cyc_print(raw, result, from.raw, zone?.raw) }
    } else if from.columnKind == .date, type.columnKind == .date {
      unsafe result = cyc_to_time(raw, result, from.raw, type.raw, zone?.raw)
    } else if from.kind == .float, type.kind == .float {
      if type.width == 64 { unsafe result = cyc_to_doubles(raw, result) }
    } else {
      unsafe result = cyc_to_numbers(raw, result)
      if type.kind == .float {
        unsafe result = cyc_to_floats(raw, result, type.width < 64, from == .number)
      } else if type.kind != .number {
        unsafe result = cyc_to_scale(raw, result, Int32(type.scale), type.kind == .duration)
      }
    }
    return unsafe Column(result, type)
  }

  /// The year, or the number of the month, day or hour.
  func periods(of dates: Column, _ unit: DateUnit, calendar: Zone?) -> Column {
    unsafe Column(
      cyc_to_periods(raw, dates.raw, dates.type.raw, unit.precision, calendar?.raw), .integer)
  }

  func dates(ofPeriods periods: Column, _ unit: DateUnit, calendar: Zone?) -> Column {
    unsafe Column(cyc_period_dates(raw, periods.raw, unit.precision, calendar?.raw), .writtenDate)
  }
}

extension BigDecimal {
  /// Reads what `description` writes.
  fileprivate init(plain: String) {
    let text = Array(plain.utf8)
    self =
      BigDecimal(text, digitLimit: .max) ?? BigDecimal(infinity: text.rawSpan)
      ?? BigDecimal(special: .nan)
  }
}
