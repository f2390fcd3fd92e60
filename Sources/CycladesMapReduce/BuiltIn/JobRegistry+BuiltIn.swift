extension JobRegistry {
  /// The built-in jobs on text: `wordcount`, `grep`, `index`, `sort` and `stream`. Those on tables run
  /// from `cyclades mapreduce`.
  public static var builtin: JobRegistry {
    var jobs = JobRegistry()
    jobs.register(WordCount.self)
    jobs.register(Grep.self)
    jobs.register(InvertedIndex.self)
    jobs.register(Sort.self)
    jobs.add(StreamJob.code)
    let steps = [
      JobCode(TableGroupBy.self), JobCode(TableSort.self), JobCode(TableJoin.self),
      JobCode(PointSample.self), JobCode(KMeansRound.self), JobCode(LinkLists.self),
      JobCode(reducing: RankRound.self), JobCode(sorting: RankTable.self),
      JobCode(sorting: LineSort.self), JobCode(combining: RegexGrep.self),
    ]
    for var step in steps {
      step.isHidden = true
      jobs.add(step)
    }
    return jobs
  }
}
