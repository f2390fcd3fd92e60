internal import CCycladesColumns
internal import CCycladesRows
@_spi(SwiftCorelibsFoundation) internal import FoundationEssentials
internal import Glibc
internal import Synchronization

/// The time zone of one task of a typed job.
@usableFromInline @safe final class JobZone {
  /// Nil if the job was given none.
  let name: String?
  let zone: Zone?
  private let raw: OpaquePointer?
  private var isChecked = false

  /// The zone of the process, if that runs nothing but jobs.
  private static let processZone = Mutex<String?>(nil)
  /// How often that has changed, so that a task need not take the lock each time.
  private static let changes = Atomic(0)
  private var seenChanges = -1

  init(_ name: String?) throws {
    self.name = name
    zone = try name.map { try Zone($0) }
    unsafe raw = zone?.raw
  }

  static var current: JobZone? {
    unsafe cyc_task_zone().pointee.map { unsafe Unmanaged.fromOpaque($0).takeUnretainedValue() }
  }

  /// The seconds east of UTC in the current zone. It counts no references, which would take longer than the rest.
  @inline(__always) static func currentOffset(at seconds: Int64) -> Int {
    guard let current = unsafe cyc_task_zone().pointee,
      let raw = unsafe Unmanaged<JobZone>.fromOpaque(current)._withUnsafeGuaranteedRef({
        unsafe $0.raw
      })
    else { return 0 }
    return unsafe Int(cyc_zone_offset(raw, seconds))
  }

  /// Lets each job set the default of `Calendar` and `DateFormatter`. Call it at the start, because a new variable
  /// moves the environment under other threads. This value means what none does.
  static func takeOverProcess() {
    unsafe setenv("TZ", ":/etc/localtime", 0)
    processZone.withLock { $0 = $0 ?? "" }
    changes.add(1, ordering: .releasing)
  }

  private func adopt(_ current: inout String?) {
    let name = name ?? "UTC"
    guard exchange(&current, with: name) != name else { return }
    Self.changes.add(1, ordering: .releasing)
    let isOffset = name.first?.isLetter != true
    unsafe setenv("TZ", isOffset ? "GMT" + name : name, 1)
    unsafe cyc_set_formatter_zone(isOffset ? nil : name, -Double(zone?.instant(ofLocal: 0) ?? 0))
    // What `NSTimeZone.resetSystemTimeZone` calls, which would need all of Foundation.
    _ = TimeZone._resetSystemTimeZone()
  }

  /// Runs a job's code.
  func enter<Result>(_ body: () throws -> Result) rethrows -> Result {
    if seenChanges != Self.changes.load(ordering: .acquiring) {
      Self.processZone.withLock {
        if $0 != nil { adopt(&$0) }
        seenChanges = Self.changes.load(ordering: .relaxed)
      }
    }
    let outer = unsafe cyc_task_zone().pointee
    unsafe cyc_task_zone().pointee = Unmanaged.passUnretained(self).toOpaque()
    defer { unsafe cyc_task_zone().pointee = outer }
    return try body()
  }

  /// Throws if an app's own process would show a `Date` in another zone than the one it is read in, and
  /// the job has not chosen.
  func checkDefaultCalendar() throws {
    guard name == nil, !isChecked, Self.processZone.withLock({ $0 == nil }) else { return }
    let own = Calendar(identifier: .gregorian).timeZone
    let seasons = [0.0, 182].map { Date(timeIntervalSince1970: 1_704_067_200 + 86_400 * $0) }
    guard seasons.allSatisfy({ own.secondsFromGMT(for: $0) == 0 }) else {
      throw MapReduceError(
        .input,
        "the job reads dates in UTC, but Calendar has \(own.identifier) in this process; choose with "
          + "`table.timeZone`")
    }
    isChecked = true
  }
}
