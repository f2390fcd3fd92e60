#include <curl/curl.h>

// Swift cannot call variadic C functions.
static inline CURLcode cyc_curl_set_number(CURL *curl, CURLoption option, long value) {
  return curl_easy_setopt(curl, option, value);
}

static inline CURLcode cyc_curl_set_pointer(CURL *curl, CURLoption option, const void *value) {
  return curl_easy_setopt(curl, option, value);
}

static inline CURLcode cyc_curl_set_writer(CURL *curl, CURLoption option, curl_write_callback f) {
  return curl_easy_setopt(curl, option, f);
}

static inline CURLcode cyc_curl_set_progress(CURL *curl, curl_xferinfo_callback f) {
  return curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, f);
}

static inline long cyc_curl_status(CURL *curl) {
  long status = 0;
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
  return status;
}
