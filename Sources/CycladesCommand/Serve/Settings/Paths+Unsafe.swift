import Glibc

/// The home directory of a user, as a shell expands `~user`; for `nil`, as it expands `~`.
func homeDirectory(of user: String?) -> String? {
  if user == nil, let home = unsafe getenv("HOME"), unsafe home.pointee != 0 {
    return unsafe String(cString: home)
  }
  let entry = if let user { unsafe getpwnam(user) } else { unsafe getpwuid(geteuid()) }
  guard let home = unsafe entry?.pointee.pw_dir, unsafe home.pointee != 0 else { return nil }
  return unsafe String(cString: home)
}

/// The device and inode of a folder, following symbolic links; `nil` if `path` is not a folder.
func folderIdentity(of path: String) -> [UInt64]? {
  var status = stat()
  guard unsafe stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else { return nil }
  return [UInt64(status.st_dev), UInt64(status.st_ino)]
}
