internal import CCycladesColumns
internal import CCycladesRows

/// A column that has one value in every row of any batch.
struct Constant {
  let column: Column
  private let memory = Batch()

  /// `make` gets a batch of one row.
  private init(_ make: (Batch) -> Column) {
    memory.count = 1
    let one = make(memory)
    column = unsafe Column(cyc_repeat(memory.raw, one.raw), one.type)
  }

  init(text: [UInt8]) {
    self.init { batch in
      unsafe (text + repeatElement(0, count: Int(CYC_ROWS_SLACK))).withUnsafeBufferPointer {
        var cell = unsafe cyc_cell(bytes: $0.baseAddress, length: UInt32(text.count), flags: 0)
        return unsafe withUnsafeMutablePointer(to: &cell) {
          unsafe Column(cyc_parse_text(batch.raw, cyc_cells(first: $0, stride: 1), 0), .text)
        }
      }
    }
  }

  /// The number, or the nearest value of a floating-point type.
  init(_ number: BigDecimal, as type: StoredType = .number) {
    self.init { batch in
      var column = batch.nullNumbers()
      unsafe cyc_set_number(batch.raw, &column.raw, 0, number.description)
      return batch.convert(column, to: type)
    }
  }

  /// A time without an offset is in `zone`.
  init(_ date: Timestamp, zone: Zone?) {
    self.init { batch in
      var column = batch.nullable(batch.nulls(.writtenDate))
      unsafe cyc_set_date(&column.raw, 0, date, zone?.raw)
      return batch.convert(column, to: .instant, zone: zone)
    }
  }

  /// The instant `infinity` or `-infinity`.
  static func infiniteInstant(isNegative: Bool) -> Constant {
    Constant { batch in
      let column = batch.nullable(batch.nulls(.instant))
      column.setInfinite(0, isNegative: isNegative)
      return column
    }
  }
}
