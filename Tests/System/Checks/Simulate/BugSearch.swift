import ArgumentParser

#if PLANTED_BUGS
  import CycladesGroupSimulator
  import CycladesPlanted
  import CycladesSimulator
  import CycladesTools
  import Dispatch
  import Synchronization

  extension SimulateCommand {
    /// Plants each bug of the chosen simulator, and prints the first seed that finds it.
    func findBugs() throws {
      try Restart.withDeterministicHashing()
      let all: [PlantedBug] =
        transactions
        ? PlantedBug.ofTransactions
        : cache ? PlantedBug.ofCaches : nodes ? PlantedBug.ofNodes : PlantedBug.ofGroups
      if let unknown = (bug + knownSeed.map(\.bug)).first(where: { PlantedBug(rawValue: $0) == nil }
      ) {
        throw ValidationError("unknown bug '\(unknown)'. Tests/Simulation/Bugs lists them")
      }
      guard bug.allSatisfy(all.map(\.rawValue).contains) else {
        throw ValidationError(
          "--bug: this simulator finds \(all.map(\.rawValue).joined(separator: ", "))")
      }
      var isAnyMissed = false
      for each in all where bug.isEmpty || bug.contains(each.rawValue) {
        if let (seed, failure) = try each.plant({ try search(for: each) }) {
          each.reportFound(seed: seed, failure)
        } else {
          print("\(each): NOT FOUND in \(seeds) seeds")
          isAnyMissed = true
        }
      }
      if isAnyMissed { throw ExitCode.failure }
    }

    private func search(for bug: PlantedBug) throws -> (UInt64, String)? {
      if let known = knownSeed.last(where: { $0.bug == bug.rawValue })?.seed {
        if let failure = try failure(of: known, bug) { return (known, failure) }
        print("\(bug): its known seed \(known) misses it; searching")
      }
      let next = Atomic(first)
      let results = Mutex<[UInt64: Result<String, any Error>]>([:])
      DispatchQueue.concurrentPerform(iterations: jobs) { _ in
        while results.withLock({ $0.isEmpty }) {
          let seed = next.add(1, ordering: .relaxed).oldValue
          guard seed < first + seeds else { return }
          do {
            if let failure = try failure(of: seed, bug) {
              results.withLock { $0[seed] = .success(failure) }
            }
          } catch {
            results.withLock { $0[seed] = .failure(error) }
          }
        }
      }
      return try results.withLock { $0 }.min { $0.key < $1.key }.map {
        ($0.key, try $0.value.get())
      }
    }

    private func failure(of seed: UInt64, _ bug: PlantedBug) throws -> String? {
      if transactions { return TransactionSimulation.run(seed: seed).failure }
      if nodes {
        var options = NodeSimulation.Options(folder: NodeSeeds.folder)
        options.isSteady = steady
        options.isCache = cache
        return try NodeSimulation(seed: seed, options: options).run().failure?.message
      }
      var options = SimulationOptions(scenario: bug.scenario)
      options.isSteady = steady || bug.needsSteadyLoad
      return GroupSimulation(seed: seed, options: options).run().failure?.description
    }
  }
#else
  extension SimulateCommand {
    func findBugs() throws {
      throw ValidationError("this build has no planted bugs. Run `make bugs`")
    }
  }
#endif
