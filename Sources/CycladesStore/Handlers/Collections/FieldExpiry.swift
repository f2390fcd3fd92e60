internal import CycladesStateMachine

/// The TTLs of hash fields: the HEXPIRE and HTTL families, HPERSIST, HGETEX, HSETEX and HGETDEL.
extension Shard {
  /// The replies for a single field.
  private enum FieldReply {
    static let missing: Int64 = -2
    static let noTTL: Int64 = -1
    static let unchanged: Int64 = 0
    static let changed: Int64 = 1
    static let deleted: Int64 = 2
  }

  mutating func hashExpire(
    _ call: borrowing Invocation, _ unit: TimeUnit, _ base: TimeBase, _ reply: inout Reply
  ) {
    var condition = ExpiryCondition()
    guard let list = FieldList(call, from: 2, &condition, &reply),
      let deadline = call.fieldDeadline(at: 1, unit, base, &reply)
    else { return }
    let done = deadline <= call.time ? FieldReply.deleted : FieldReply.changed
    changeTTLs(call, list, .set(deadline), &reply) { old in
      condition.allows(deadline, replacing: old) ? done : FieldReply.unchanged
    }
  }

  mutating func hashPersist(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let list = FieldList(call, &reply) else { return }
    changeTTLs(call, list, .remove, &reply) { $0 == nil ? FieldReply.noTTL : FieldReply.changed }
  }

  /// Replies for each field with what `decide` returns for its expiry time, and changes the TTLs of
  /// those for which that is positive.
  private mutating func changeTTLs(
    _ call: borrowing Invocation, _ list: FieldList, _ change: FieldTTLChange,
    _ reply: inout Reply, decide: (UInt64?) -> Int64
  ) {
    guard prepareHash(call, list.positions, &reply), reply.hasRoom(forElements: list.count) else {
      return
    }
    reply.appendArray(list.count)
    changeTTLs(call, list, change) { isThere, old in
      let result = isThere ? decide(old) : FieldReply.missing
      reply.appendInteger(result)
      return result > 0
    }
  }

  /// Changes the TTLs of the fields that `select` chooses, and reports the events.
  private mutating func changeTTLs(
    _ call: borrowing Invocation, _ list: FieldList, _ change: FieldTTLChange,
    select: (_ isThere: Bool, _ deadline: UInt64?) -> Bool
  ) {
    let isPast = change.isPast(call)
    let deadline = change.deadline.map { UInt64($0) }
    guard table.contains(call[0]) else {
      for _ in list.positions { _ = select(false, nil) }
      return
    }
    let isChanged = table.edit(call[0], .hash, creates: true, setsTTLs: deadline != nil) { edit in
      var isChanged = false
      for index in list.positions {
        let field = call[index]
        guard select(edit.contains(field), edit.deadline(of: field)) else { continue }
        if isPast { _ = edit.removeField(field) } else { edit.setDeadline(of: field, deadline) }
        isChanged = true
      }
      return isChanged
    }
    guard isChanged == true else { return }
    notifyRemoval(.hash, isPast ? "hexpired" : deadline == nil ? "hpersist" : "hexpire", call[0])
  }

  mutating func hashExpiry(
    _ call: borrowing Invocation, _ unit: TimeUnit, _ base: TimeBase, _ reply: inout Reply
  ) {
    guard let list = FieldList(call, or: "ERR syntax error", &reply) else { return }
    func missing(_ reply: inout Reply) {
      reply.appendArray(list.count)
      for _ in list.positions { reply.appendInteger(FieldReply.missing) }
    }
    readHash(call[0], &reply, missing: missing) { fields, reply in
      reply.appendArray(list.count)
      for index in list.positions {
        if fields.rank(of: call[index]) == nil {
          reply.appendInteger(FieldReply.missing)
        } else if let deadline = fields.deadline(of: call[index]) {
          reply.appendInteger(call.time(until: deadline, unit, base))
        } else {
          reply.appendInteger(FieldReply.noTTL)
        }
      }
    }
  }

  mutating func hashGetAndExpire(_ call: borrowing Invocation, _ reply: inout Reply) {
    var options = FieldTTLOptions(isSet: false)
    guard let list = FieldList(call, from: 1, &options, &reply),
      prepareHash(call, list.positions, &reply), let change = options.change(call, &reply)
    else { return }
    appendValues(call, list, areDeleted: change.isPast(call), &reply)
    guard change != .keep, !reply.isOverfull else { return }
    changeTTLs(call, list, change) { isThere, old in isThere && (change != .remove || old != nil) }
  }

  mutating func hashGetAndDelete(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let list = FieldList(call, &reply), prepareHash(call, list.positions, &reply) else {
      return
    }
    appendValues(call, list, areDeleted: true, &reply)
    if !reply.isOverfull { _ = deleteFields(call, list.positions) }
  }

  /// Appends the values of fields before any is changed, so that a reply that does not fit loses
  /// nothing. A field that is deleted has a value only the first time that it is named.
  private func appendValues(
    _ call: borrowing Invocation, _ list: FieldList, areDeleted: Bool, _ reply: inout Reply
  ) {
    func missing(_ reply: inout Reply) {
      for _ in list.positions { reply.appendNull(call.version) }
    }
    reply.appendArray(list.count)
    readHash(call[0], &reply, missing: missing) { fields, reply in
      var seen = Set<Int>()
      for index in list.positions {
        if let rank = fields.rank(of: call[index]),
          !areDeleted || list.count == 1 || seen.insert(rank).inserted
        {
          reply.appendBulk(fields.stored.value(rank))
        } else {
          reply.appendNull(call.version)
        }
      }
    }
  }

  mutating func hashSetAndExpire(_ call: borrowing Invocation, _ reply: inout Reply) {
    var options = FieldTTLOptions(isSet: true)
    guard let list = FieldList(call, from: 1, width: 2, &options, &reply),
      prepareHash(call, list.positions, &reply)
    else { return }
    if let mustExist = options.keyMustExist, table.contains(call[0]) != mustExist {
      return reply.appendInteger(0)
    }
    guard let change = options.change(call, &reply) else { return }
    if let mustExist = options.fieldsMustExist {
      for index in list.positions where contains(call[index], in: call[0]) != mustExist {
        return reply.appendInteger(0)
      }
    }
    guard putFields(call, list.positions, change, &reply) != nil else { return }
    if change.deadline != nil { notify(.hash, "hexpire", call[0]) }
    if change.isPast(call) { notifyRemoval(.hash, "hexpired", call[0]) }
    reply.appendInteger(1)
  }
}
