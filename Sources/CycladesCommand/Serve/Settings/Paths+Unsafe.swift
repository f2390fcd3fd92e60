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
