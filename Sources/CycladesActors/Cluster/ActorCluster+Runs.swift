import CycladesState

// What a worker does with a call or message.
extension ActorCluster {
  nonisolated(nonsending) func perform(_ run: MethodRun) async {
    if let damage = run.damage { return run.result = damage.result(.notDone) }
    let type = run.kind.map { types.all[$0.index] }
    if let type, let method = type.method(for: run.work) ?? readOnlyMethod(for: run, of: type) {
      run.turn.method = method.name
      await Turn.$current.withValue(run.turn) {
        await ActorTracing.serve(run) { await type.perform(run, method, self) }
      }
    } else if run.work.method == IndexCall.method {
      await performIndexCall(run, type)
    } else if let type, run.work.method == Repair.method {
      await performRepair(run, type)
    } else {
      performBuiltIn(run, type)
    }
    if run.newIndexEntries != nil || run.visit != nil || !run.indexEntries.isEmpty {
      await settleIndexes(after: run)
    }
  }

  private func readOnlyMethod(for run: MethodRun, of type: ActorType) -> ActorType.Method? {
    guard let name = run.work.readOnlyName else { return nil }
    run.turn.isReadOnly = true
    return type.method(named: name, argumentCount: run.work.argumentCount)
  }

  private func performBuiltIn(_ run: MethodRun, _ type: ActorType?) {
    let name = run.work.readOnlyName ?? run.work.method
    let discardsMessages = name == Invocation.deletionWithMessages.method
    let deletes = discardsMessages || name == Invocation.deletion.method
    if run.work.readOnlyName != nil, deletes || name == Repair.method {
      run.result = .changeInWatch
    } else if deletes {
      run.instance = nil
      run.effects = TurnEffects(deletes: true, discardsMessages: discardsMessages, erases: true)
    } else if name == ActorImage.method, let type {
      ActorImage.perform(run, indexes: type.indexes.map(\.id))
    } else if type == nil {
      run.result = .failure(
        .unknownActor,
        "node \(node) was started without this type; list it in `actors` on all nodes")
    } else {
      run.result = .failure(
        .unknownMethod,
        "node \(node) has no method \(name). Finish the rollout; if no release has it, map it in "
          + "`renamedMethods`")
    }
  }
}

extension Work {
  /// The method of a call that must change nothing.
  fileprivate var readOnlyName: String? {
    let (name, prefix) = (method, Invocation.readOnlyPrefix)
    return name.hasPrefix(prefix) ? String(name.dropFirst(prefix.count)) : nil
  }
}

extension CallResult {
  static let changeInWatch = CallResult.failure(
    .misuse,
    "a watch may only read, but this call changes the state, a timer or a mailbox. Make it outside the "
      + "watch")
}
