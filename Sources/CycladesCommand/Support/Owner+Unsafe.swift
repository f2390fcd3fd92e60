import Glibc
import Logging

/// Has root become the user and the group that a data folder belongs to: what root writes there, the service that runs
/// as them could not open.
///
/// Does nothing for other users, nor where there is no such folder yet. Files that were opened before stay open.
func becomeOwner(of folder: String, _ logger: Logger) throws(CommandFailure) {
  var status = stat()
  guard geteuid() == 0, unsafe stat(folder, &status) == 0, status.st_uid != 0 else { return }
  let entry = unsafe getpwuid(status.st_uid)
  // With the groups of that user, which may have to read the key of a certificate.
  let hasGroups =
    if let name = unsafe entry?.pointee.pw_name {
      unsafe initgroups(name, status.st_gid) == 0
    } else {
      setgroups(0, nil) == 0
    }
  guard hasGroups, setgid(status.st_gid) == 0, setuid(status.st_uid) == 0 else {
    throw CommandFailure(
      "\(folder) belongs to user \(status.st_uid), and this process cannot become that: run it as that user"
    )
  }
  logger.notice(
    "going on as the owner of the data folder", metadata: ["user": "\(status.st_uid)"])
}
