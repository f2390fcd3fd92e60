internal import CycladesStateMachine

// The field order of the records of interactive transactions. They are in logs, so it is fixed.

extension Call: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &kind)
    try reader.decode(into: &number)
    try reader.decode(into: &isReplay)
    try reader.decode(into: &bytes)
    try reader.decode(into: &count)
    try reader.decode(into: &loans)
    try reader.decode(into: &values)
  }

  func encode(to bytes: inout Reply) {
    kind.encode(to: &bytes)
    number.encode(to: &bytes)
    isReplay.encode(to: &bytes)
    self.bytes.encode(to: &bytes)
    count.encode(to: &bytes)
    loans.encode(to: &bytes)
    values.encode(to: &bytes)
  }
}

extension TransferredValue: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &records)
    try reader.decode(into: &number)
    try reader.decode(into: &byteCount)
  }

  func encode(to bytes: inout Reply) {
    records.encode(to: &bytes)
    number.encode(to: &bytes)
    byteCount.encode(to: &bytes)
  }
}

extension CallResult: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &reply)
    try reader.decode(into: &items)
    try reader.decode(into: &value)
    try reader.decode(into: &changes)
  }

  func encode(to bytes: inout Reply) {
    reply.encode(to: &bytes)
    items.encode(to: &bytes)
    value.encode(to: &bytes)
    changes.encode(to: &bytes)
  }
}

extension Trial: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &attempt)
    try reader.decode(into: &home)
    try reader.decode(into: &timeout)
    try reader.decode(into: &isOpen)
    try reader.decode(into: &slots)
    try reader.decode(into: &context)
    try reader.decode(into: &calls)
    if !reader.isAtEnd { agreedTime = try UInt64(from: &reader) }
  }

  func encode(to bytes: inout Reply) {
    attempt.encode(to: &bytes)
    home.encode(to: &bytes)
    timeout.encode(to: &bytes)
    isOpen.encode(to: &bytes)
    slots.encode(to: &bytes)
    context.encode(to: &bytes)
    calls.encode(to: &bytes)
    if let agreedTime { agreedTime.encode(to: &bytes) }
  }
}

extension TrialResults: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &results)
    try reader.decode(into: &room)
  }

  func encode(to bytes: inout Reply) {
    results.encode(to: &bytes)
    room.encode(to: &bytes)
  }
}

extension Fetch: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &id)
    try reader.decode(into: &number)
    try reader.decode(into: &keys)
    try reader.decode(into: &name)
    try reader.decode(into: &offset)
    try reader.decode(into: &field)
    try reader.decode(into: &cursor)
  }

  func encode(to bytes: inout Reply) {
    id.encode(to: &bytes)
    number.encode(to: &bytes)
    keys.encode(to: &bytes)
    name.encode(to: &bytes)
    offset.encode(to: &bytes)
    field.encode(to: &bytes)
    cursor.encode(to: &bytes)
  }
}

extension Stage: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &id)
    try reader.decode(into: &number)
    try reader.decode(into: &beginsUpload)
    try reader.decode(into: &records)
  }

  func encode(to bytes: inout Reply) {
    id.encode(to: &bytes)
    number.encode(to: &bytes)
    beginsUpload.encode(to: &bytes)
    records.encode(to: &bytes)
  }
}

extension Upload: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &id)
    try reader.decode(into: &byteCount)
  }

  func encode(to bytes: inout Reply) {
    id.encode(to: &bytes)
    byteCount.encode(to: &bytes)
  }
}

extension Conclude: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &id)
    try reader.decode(into: &writes)
    try reader.decode(into: &follows)
    try reader.decode(into: &validUntil)
    try reader.decode(into: &session)
    try reader.decode(into: &reply)
  }

  func encode(to bytes: inout Reply) {
    id.encode(to: &bytes)
    writes.encode(to: &bytes)
    follows.encode(to: &bytes)
    validUntil.encode(to: &bytes)
    session.encode(to: &bytes)
    reply.encode(to: &bytes)
  }
}
