extension JobRegistry {
  /// Looks up a job that another process submitted. Throws if the versions differ.
  func code(of setup: JobSetup) throws -> JobCode {
    if setup.isSurvey { return .survey }
    let code = try code(setup.name)
    guard code.version == setup.version else {
      throw MapReduceError(
        .worker,
        "job '\(code.name)' was submitted as version \(setup.version), but this program has "
          + "version \(code.version); run the same build everywhere")
    }
    return code
  }
}
