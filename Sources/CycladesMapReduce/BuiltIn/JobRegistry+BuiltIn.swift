extension JobRegistry {
  /// The built-in jobs: `wordcount`, `grep`, `index`, `sort`, `topk`, `groupby`, `join`, `kmeans`,
  /// `pagerank` and `stream`.
  public static var builtin: JobRegistry {
    var jobs = JobRegistry()
    jobs.register(WordCount.self)
    jobs.register(Grep.self)
    jobs.register(InvertedIndex.self)
    jobs.register(Sort.self)
    jobs.register(TopK.self)
    jobs.register(GroupBy.self)
    jobs.register(StoreJoin.self)
    jobs.register(KMeans.self)
    jobs.register(PageRank.self)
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
