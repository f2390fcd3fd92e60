#include <archive.h>
#include <archive_entry.h>
#include <bzlib.h>
#include <locale.h>
#include <lz4.h>
#include <lz4frame.h>

// libarchive converts names to the thread's locale, and loses those that the C locale cannot hold.
static inline int cyc_archive_next(struct archive *archive, struct archive_entry **entry) {
  locale_t utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
  locale_t before = uselocale(utf8);
  int result = archive_read_next_header(archive, entry);
  uselocale(before);
  if (utf8 != (locale_t)0) freelocale(utf8);
  return result;
}
