import CycladesMapReduce

// The Swift jobs that `make bench` compares with the built-in ones, DuckDB and Polars.

var jobs = JobRegistry()
jobs.register(PlainSum.self)
jobs.register(BatchSum.self)
jobs.register(Sessions.self)
jobs.register(Purchases.self)
jobs.register(Links.self)
jobs.register(Rank.self)
#if Macros
  jobs.register(CombinedSum.self)
  jobs.register(MacroSessions.self)
#endif
await JobProgram.run(jobs: jobs)
