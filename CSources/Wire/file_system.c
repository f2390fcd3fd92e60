#include "cyc_file_system.h"

#ifdef __linux__
#include <linux/magic.h>
#include <sys/vfs.h>

bool cyc_overwrites_in_place(int descriptor) {
  struct statfs system;
  if (fstatfs(descriptor, &system) != 0) return false;
  return system.f_type == EXT4_SUPER_MAGIC || system.f_type == XFS_SUPER_MAGIC ||
         system.f_type == TMPFS_MAGIC;
}
#else
bool cyc_overwrites_in_place(int descriptor) {
  (void)descriptor;
  return false;
}
#endif
