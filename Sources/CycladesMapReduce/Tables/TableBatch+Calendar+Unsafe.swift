internal import CCycladesColumns

extension TableBatch {
  /// 15 October 1582, in days since 1970.
  private static let firstGregorianDay: Int128 = -141_427

  /// Gives a stored date of the Julian calendar the same year, month and day in the Gregorian. A timestamp
  /// would need the writer's time zone, so it is rejected.
  func leaveHybridCalendar(_ index: Int) {
    guard let column = storedColumn(index), column.type.columnKind == .date else { return }
    let isDate = column.type.kind == .date
    let limit = FixedDecimal(mantissa: Self.firstGregorianDay * (isDate ? 1 : 86_400), scale: 0)
      .mantissa(places: column.type.scale)
    visit(0..<rows.count) { number in
      guard !column.isNull(number), column.exact(number) < limit ?? 0, !column.isInfinite(number)
      else { return }
      guard isDate else {
        throw MapReduceError(
          .input,
          "column \(row.names[index].utf8.excerpt()) has a time before 1583 in Spark's hybrid calendar; "
            + "write it with spark.sql.parquet.datetimeRebaseModeInWrite=CORRECTED")
      }
      unsafe column.raw.values.assumingMemoryBound(to: Int128.self)[number] = Int128(
        Day(julianDaysSince1970: Int(column.exact(number))).daysSince1970)
    }
  }
}
