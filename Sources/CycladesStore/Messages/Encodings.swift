internal import CycladesStateMachine

// The field order of the records of transactions. They are in logs and snapshots, so it is fixed.

extension TransactionID: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &coordinator)
    try reader.decode(into: &number)
  }

  func encode(to bytes: inout Reply) {
    coordinator.encode(to: &bytes)
    number.encode(to: &bytes)
  }
}

extension Ticket: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &time)
    try reader.decode(into: &id)
  }

  func encode(to bytes: inout Reply) {
    time.encode(to: &bytes)
    id.encode(to: &bytes)
  }
}

extension Attempt: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &id)
    try reader.decode(into: &ticket)
    try reader.decode(into: &time)
    try reader.decode(into: &author)
  }

  func encode(to bytes: inout Reply) {
    id.encode(to: &bytes)
    ticket.encode(to: &bytes)
    time.encode(to: &bytes)
    author.encode(to: &bytes)
  }
}

extension Share: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &form)
    try reader.decode(into: &isRESP3)
    try reader.decode(into: &slots)
    try reader.decode(into: &watched)
    try reader.decode(into: &commands)
    try reader.decode(into: &loans)
    try reader.decode(into: &reassignment)
  }

  func encode(to bytes: inout Reply) {
    form.encode(to: &bytes)
    isRESP3.encode(to: &bytes)
    slots.encode(to: &bytes)
    watched.encode(to: &bytes)
    commands.encode(to: &bytes)
    loans.encode(to: &bytes)
    reassignment.encode(to: &bytes)
  }
}

extension Loan: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &key)
    try reader.decode(into: &isWritable)
    try reader.decode(into: &extent)
    try reader.decode(into: &count)
    try reader.decode(into: &member)
  }

  func encode(to bytes: inout Reply) {
    key.encode(to: &bytes)
    isWritable.encode(to: &bytes)
    extent.encode(to: &bytes)
    count.encode(to: &bytes)
    member.encode(to: &bytes)
  }
}

extension Reassignment: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &patterns)
    try reader.decode(into: &slots)
    try reader.decode(into: &round)
  }

  func encode(to bytes: inout Reply) {
    patterns.encode(to: &bytes)
    slots.encode(to: &bytes)
    round.encode(to: &bytes)
  }
}

extension Prepare: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &attempt)
    try reader.decode(into: &home)
    try reader.decode(into: &timeout)
    try reader.decode(into: &loanBytesMax)
    try reader.decode(into: &share)
  }

  func encode(to bytes: inout Reply) {
    attempt.encode(to: &bytes)
    home.encode(to: &bytes)
    timeout.encode(to: &bytes)
    loanBytesMax.encode(to: &bytes)
    share.encode(to: &bytes)
  }
}

extension Participant: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &shard)
    try reader.decode(into: &slot)
    try reader.decode(into: &loans)
    try reader.decode(into: &values)
    try reader.decode(into: &hasWrites)
    try reader.decode(into: &replacesAll)
    try reader.decode(into: &replies)
  }

  func encode(to bytes: inout Reply) {
    shard.encode(to: &bytes)
    slot.encode(to: &bytes)
    loans.encode(to: &bytes)
    values.encode(to: &bytes)
    hasWrites.encode(to: &bytes)
    replacesAll.encode(to: &bytes)
    replies.encode(to: &bytes)
  }
}

extension Decide: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &attempt)
    try reader.decode(into: &share)
    try reader.decode(into: &participants)
    try reader.decode(into: &context)
    try reader.decode(into: &session)
    try reader.decode(into: &validUntil)
    try reader.decode(into: &undo)
    try reader.decode(into: &mayRelocate)
    if !reader.isAtEnd { clock = try UInt64(from: &reader) }
  }

  func encode(to bytes: inout Reply) {
    attempt.encode(to: &bytes)
    share.encode(to: &bytes)
    participants.encode(to: &bytes)
    context.encode(to: &bytes)
    session.encode(to: &bytes)
    validUntil.encode(to: &bytes)
    undo.encode(to: &bytes)
    mayRelocate.encode(to: &bytes)
    if let clock { clock.encode(to: &bytes) }
  }
}

extension SessionCall: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &numbers)
    try reader.decode(into: &slot)
    try reader.decode(into: &layout)
    try reader.decode(into: &failure)
  }

  func encode(to bytes: inout Reply) {
    numbers.encode(to: &bytes)
    slot.encode(to: &bytes)
    layout.encode(to: &bytes)
    failure.encode(to: &bytes)
  }
}

extension ReplyLayout: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &codes)
  }

  func encode(to bytes: inout Reply) {
    codes.encode(to: &bytes)
  }
}

extension WriteBack: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &shard)
    try reader.decode(into: &keys)
    try reader.decode(into: &values)
    try reader.decode(into: &commands)
  }

  func encode(to bytes: inout Reply) {
    shard.encode(to: &bytes)
    keys.encode(to: &bytes)
    values.encode(to: &bytes)
    commands.encode(to: &bytes)
  }
}

extension Commit: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &id)
    try reader.decode(into: &decidedAt)
    try reader.decode(into: &writeBack)
  }

  func encode(to bytes: inout Reply) {
    id.encode(to: &bytes)
    decidedAt.encode(to: &bytes)
    writeBack.encode(to: &bytes)
  }
}

extension Release: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &id)
    try reader.decode(into: &ticket)
    try reader.decode(into: &keepsClaim)
  }

  func encode(to bytes: inout Reply) {
    id.encode(to: &bytes)
    ticket.encode(to: &bytes)
    keepsClaim.encode(to: &bytes)
  }
}

extension Retry: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &ticket)
    try reader.decode(into: &horizon)
    try reader.decode(into: &command)
  }

  func encode(to bytes: inout Reply) {
    ticket.encode(to: &bytes)
    horizon.encode(to: &bytes)
    command.encode(to: &bytes)
  }
}

extension ShareRead: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &share)
    try reader.decode(into: &horizon)
    try reader.decode(into: &unchangedSince)
    if !reader.isAtEnd { request = try TransactionID(from: &reader) }
  }

  func encode(to bytes: inout Reply) {
    share.encode(to: &bytes)
    horizon.encode(to: &bytes)
    unchangedSince.encode(to: &bytes)
    if let request { request.encode(to: &bytes) }
  }
}

extension LoanRead: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &share)
    try reader.decode(into: &request)
    try reader.decode(into: &loanBytesMax)
    try reader.decode(into: &borrowed)
    try reader.decode(into: &values)
  }

  func encode(to bytes: inout Reply) {
    share.encode(to: &bytes)
    request.encode(to: &bytes)
    loanBytesMax.encode(to: &bytes)
    borrowed.encode(to: &bytes)
    values.encode(to: &bytes)
  }
}

extension StepResult: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &status)
    try reader.decode(into: &slot)
    try reader.decode(into: &replies)
    try reader.decode(into: &values)
    try reader.decode(into: &keys)
    try reader.decode(into: &number)
    try reader.decode(into: &validUntil)
    try reader.decode(into: &writeBacks)
    if !reader.isAtEnd { try reader.decode(into: &clock) }
  }

  func encode(to bytes: inout Reply) {
    status.encode(to: &bytes)
    slot.encode(to: &bytes)
    replies.encode(to: &bytes)
    values.encode(to: &bytes)
    keys.encode(to: &bytes)
    number.encode(to: &bytes)
    validUntil.encode(to: &bytes)
    writeBacks.encode(to: &bytes)
    if clock > 0 { clock.encode(to: &bytes) }
  }
}

extension Footprint: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &reads)
    try reader.decode(into: &writes)
    try reader.decode(into: &whole)
  }

  func encode(to bytes: inout Reply) {
    reads.encode(to: &bytes)
    writes.encode(to: &bytes)
    whole.encode(to: &bytes)
  }
}

extension Forget: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &ids)
    try reader.decode(into: &commits)
  }

  func encode(to bytes: inout Reply) {
    ids.encode(to: &bytes)
    commits.encode(to: &bytes)
  }
}

extension LogEntryID: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &shard)
    try reader.decode(into: &slot)
  }

  func encode(to bytes: inout Reply) {
    shard.encode(to: &bytes)
    slot.encode(to: &bytes)
  }
}
