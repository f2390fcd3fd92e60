internal import CCycladesRows

/// A time zone from the system's database. It caches, so it belongs to one thread.
@safe final class Zone {
  let raw: OpaquePointer

  /// `subject` begins the error for an unknown name.
  init(_ name: String, of subject: @autoclosure () -> String = "--time-zone") throws {
    guard let raw = unsafe cyc_zone_open(name) else {
      throw MapReduceError(
        .usage,
        "\(subject()): unknown time zone \(name.utf8.excerpt()); zones are named like Europe/Rome "
          + "or +01:00, and need the package tzdata")
    }
    unsafe self.raw = raw
  }

  deinit { unsafe cyc_zone_close(raw) }

  /// Seconds east of UTC.
  func offset(at seconds: Int64) -> Int { unsafe Int(cyc_zone_offset(raw, seconds)) }

  func instant(ofLocal seconds: Int64) -> Int64 { unsafe cyc_zone_instant(raw, seconds) }
}
