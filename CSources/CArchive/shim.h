// libarchive is loaded with the first archive, because it and the libraries that it needs would
// slow down the start of every job.
#include <archive.h>
#include <archive_entry.h>
#include <bzlib.h>
#include <dlfcn.h>
#include <locale.h>
#include <lz4.h>
#include <lz4frame.h>

#define CYC_ARCHIVE_LIBRARY "libarchive.so.13"

// The other functions may be called only after this one has succeeded.
static inline void *cyc_archive_library(void) { return dlopen(CYC_ARCHIVE_LIBRARY, RTLD_LAZY); }

#define CYC_ARCHIVE(name) ((__typeof__(name) *)dlsym(cyc_archive_library(), #name))

// Defines cyc_NAME, which calls the library's NAME.
#define CYC_FORWARD(result, name, parameters, ...) \
  static inline result cyc_##name parameters { return CYC_ARCHIVE(name)(__VA_ARGS__); }

CYC_FORWARD(struct archive *, archive_read_new, (void))
CYC_FORWARD(int, archive_read_free, (struct archive *a), a)
CYC_FORWARD(int, archive_read_support_format_zip_seekable, (struct archive *a), a)
CYC_FORWARD(int, archive_read_support_format_tar, (struct archive *a), a)
CYC_FORWARD(int, archive_read_support_format_raw, (struct archive *a), a)
CYC_FORWARD(int, archive_read_support_format_empty, (struct archive *a), a)
CYC_FORWARD(int, archive_read_support_filter_xz, (struct archive *a), a)
CYC_FORWARD(int, archive_read_set_options, (struct archive *a, const char *text), a, text)
CYC_FORWARD(
  int, archive_read_set_seek_callback, (struct archive *a, archive_seek_callback *f), a, f)
CYC_FORWARD(
  int, archive_read_set_read_callback, (struct archive *a, archive_read_callback *f), a, f)
CYC_FORWARD(int, archive_read_set_callback_data, (struct archive *a, void *data), a, data)
CYC_FORWARD(int, archive_read_open1, (struct archive *a), a)
CYC_FORWARD(la_ssize_t, archive_read_data, (struct archive *a, void *to, size_t size), a, to, size)
CYC_FORWARD(int, archive_filter_count, (struct archive *a), a)
CYC_FORWARD(const char *, archive_error_string, (struct archive *a), a)
CYC_FORWARD(const char *, archive_entry_pathname, (struct archive_entry *e), e)
CYC_FORWARD(const char *, archive_entry_hardlink, (struct archive_entry *e), e)
CYC_FORWARD(int, archive_entry_is_encrypted, (struct archive_entry *e), e)
CYC_FORWARD(mode_t, archive_entry_filetype, (struct archive_entry *e), e)

// libarchive converts names to the thread's locale, and loses those that the C locale cannot hold.
static inline int cyc_archive_next(struct archive *archive, struct archive_entry **entry) {
  locale_t utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
  locale_t before = uselocale(utf8);
  int result = CYC_ARCHIVE(archive_read_next_header)(archive, entry);
  uselocale(before);
  if (utf8 != (locale_t)0) freelocale(utf8);
  return result;
}
