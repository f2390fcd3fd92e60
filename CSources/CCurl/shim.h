// libcurl is loaded when S3 is first used, because it and the libraries that it needs would take a
// fifth of a small job's time.
#include <curl/curl.h>
#include <dlfcn.h>
#include <stdbool.h>

#define CYC_CURL_LIBRARY "libcurl.so.4"

static inline void *cyc_curl_library(void) { return dlopen(CYC_CURL_LIBRARY, RTLD_LAZY); }

#define CYC_CURL(name) ((__typeof__(name) *)dlsym(cyc_curl_library(), #name))

// The other functions may be called only after this one has succeeded.
static inline bool cyc_curl_start(void) {
  return cyc_curl_library() && CYC_CURL(curl_global_init)(CURL_GLOBAL_SSL) == CURLE_OK;
}

static inline CURL *cyc_curl_create(void) { return CYC_CURL(curl_easy_init)(); }
static inline void cyc_curl_destroy(CURL *curl) { CYC_CURL(curl_easy_cleanup)(curl); }
static inline void cyc_curl_reset(CURL *curl) { CYC_CURL(curl_easy_reset)(curl); }
static inline CURLcode cyc_curl_perform(CURL *curl) { return CYC_CURL(curl_easy_perform)(curl); }

static inline const char *cyc_curl_reason(CURLcode code) {
  return CYC_CURL(curl_easy_strerror)(code);
}

static inline struct curl_slist *cyc_curl_append(struct curl_slist *list, const char *line) {
  return CYC_CURL(curl_slist_append)(list, line);
}

static inline void cyc_curl_free_list(struct curl_slist *list) {
  CYC_CURL(curl_slist_free_all)(list);
}

// Swift cannot call variadic C functions.
static inline CURLcode cyc_curl_set_number(CURL *curl, CURLoption option, long value) {
  return CYC_CURL(curl_easy_setopt)(curl, option, value);
}

static inline CURLcode cyc_curl_set_pointer(CURL *curl, CURLoption option, const void *value) {
  return CYC_CURL(curl_easy_setopt)(curl, option, value);
}

static inline CURLcode cyc_curl_set_writer(CURL *curl, CURLoption option, curl_write_callback f) {
  return CYC_CURL(curl_easy_setopt)(curl, option, f);
}

static inline CURLcode cyc_curl_set_progress(CURL *curl, curl_xferinfo_callback f) {
  return CYC_CURL(curl_easy_setopt)(curl, CURLOPT_XFERINFOFUNCTION, f);
}

static inline long cyc_curl_status(CURL *curl) {
  long status = 0;
  CYC_CURL(curl_easy_getinfo)(curl, CURLINFO_RESPONSE_CODE, &status);
  return status;
}
