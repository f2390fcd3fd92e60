public import CycladesMapReduce

extension JobRegistry {
  /// Registers a typed job whose input is the folder of a backup or an `ActorBackup`.
  ///
  /// A table without such rows is read from files as usual. If both have them, the second input is by default the
  /// first.
  @inlinable public mutating func register<Job: TypedJob>(
    _ job: Job.Type, reading rows: ActorRows<Job.Row>? = nil,
    second: ActorRows<Job.SecondRow>? = nil
  ) {
    register(job)
    read(rows, second, in: Job.name)
  }

  /// Registers a job without a reduce whose input is such a folder.
  @inlinable public mutating func register<Job: MapJob>(
    _ job: Job.Type, reading rows: ActorRows<Job.Row>
  ) {
    register(job)
    read(rows, ActorRows<NoRow>?.none, in: Job.name)
  }

  /// Registers a join of which one or both tables are such folders. Both are partitioned by key.
  @inlinable public mutating func register<Job: JoinJob>(
    _ job: Job.Type, reading rows: ActorRows<Job.Row>? = nil,
    second: ActorRows<Job.SecondRow>? = nil
  ) {
    register(job)
    read(rows, second, in: Job.name)
  }

  @usableFromInline mutating func read<Row, Second>(
    _ rows: ActorRows<Row>?, _ second: ActorRows<Second>?, in job: String
  ) {
    setFormats([rows, second], of: job)
  }
}
