extension MapReduce {
  /// The time zone of the typed job that calls this, as in `Europe/Rome` or `+01:00`. It is `UTC` if the job
  /// was given none, and outside a job.
  public static var timeZone: String { JobZone.current?.name ?? "UTC" }
}
