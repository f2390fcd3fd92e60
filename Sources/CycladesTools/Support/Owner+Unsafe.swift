import Glibc
package import Logging

/// Drops root privileges to the user and group that own a data folder, because the service could
/// not open files that root wrote there.
///
/// Does nothing for other users, or if the folder does not exist. Open files stay open.
package func becomeOwner(of folder: String, _ logger: Logger) throws(CommandFailure) {
  var status = stat()
  guard geteuid() == 0, unsafe stat(folder, &status) == 0, status.st_uid != 0 else { return }
  let entry = unsafe getpwuid(status.st_uid)
  // Include the user's supplementary groups, which may be needed to read a TLS key.
  let hasGroups =
    if let name = unsafe entry?.pointee.pw_name {
      unsafe initgroups(name, status.st_gid) == 0
    } else {
      setgroups(0, nil) == 0
    }
  guard hasGroups, setgid(status.st_gid) == 0, setuid(status.st_uid) == 0 else {
    throw CommandFailure(
      "cannot switch to user \(status.st_uid), who owns \(folder). Run this command as that user"
    )
  }
  logger.notice(
    "switched to the user that owns the data folder", metadata: ["user": "\(status.st_uid)"])
}
