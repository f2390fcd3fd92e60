internal import CCycladesColumns

/// One field of a packed row.
enum PackedField {
  /// Its bytes compare as its values do.
  case key(StoredType, isDescending: Bool = false, hasNullsLast: Bool = false)
  case value(StoredType)
  case tag(UInt8)

  var type: StoredType {
    switch self {
    case .key(let type, _, _), .value(let type): type
    case .tag: StoredType(kind: .null)
    }
  }

  var raw: cyc_field {
    var field = unsafe cyc_field()
    unsafe field.column.scale = Int32(type.scale)
    unsafe field.column.is_single = type.width < 64
    let packings =
      switch type.layout {
      case CYC_BYTES: (key: CYC_PACK_BYTES_KEY, value: CYC_PACK_BYTES)
      case CYC_FLOAT: (key: CYC_PACK_FLOAT_KEY, value: CYC_PACK_FLOAT)
      case _ where type == .number: (key: CYC_PACK_NUMBER_KEY, value: CYC_PACK_NUMBER)
      default: (key: CYC_PACK_EXACT, value: CYC_PACK_EXACT)
      }
    switch self {
    case .key(_, let isDescending, let hasNullsLast):
      unsafe field.packing = packings.key
      unsafe field.is_descending = isDescending
      unsafe field.has_nulls_last = hasNullsLast
    case .value: unsafe field.packing = packings.value
    case .tag(let byte):
      unsafe field.packing = CYC_PACK_TAG
      unsafe field.tag = byte
    }
    return unsafe field
  }
}

/// The fields of a key or a row, each with its column in the current batch.
@safe final class PackedFields {
  let raw: cyc_fields
  let all: [PackedField]

  init(_ fields: [PackedField]) {
    all = fields
    unsafe raw = cyc_fields(all: .allocate(capacity: fields.count), count: UInt32(fields.count))
    for index in fields.indices { unsafe (raw.all + index).initialize(to: fields[index].raw) }
  }

  deinit { unsafe raw.all.deallocate() }

  subscript(index: Int) -> Column { unsafe Column(raw.all[index].column, all[index].type) }

  /// Sets the columns of the fields from `first` on.
  func set(_ columns: [Column], from first: Int = 0) {
    for (index, column) in zip(first..., columns) {
      precondition(column.type.layout == all[index].type.layout, "a column has the wrong type")
      unsafe raw.all[index].column = column.raw
    }
  }

  /// The length of these key fields at the start of a key of the shuffle, which has slack.
  func length(in key: RawSpan) -> Int {
    unsafe key.withUnsafeBytes {
      unsafe Int(cyc_packed_length(raw, $0.baseAddress?.assumingMemoryBound(to: UInt8.self)))
    }
  }
}
