// Strings of JSON.
#include <string.h>

#include "CCycladesRows.h"

uint8_t *cyc_json_escape(uint8_t *out, const uint8_t *bytes, size_t length, bool is_short) {
  static const char letters[' '] = {['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f',
                                    ['\r'] = 'r'};
  for (size_t at = 0; at < length; at++) {
    uint8_t byte = bytes[at];
    if (byte < ' ' && is_short && letters[byte]) {
      *out++ = '\\';
      byte = (uint8_t)letters[byte];
    } else if (byte < ' ') {
      memcpy(out, byte < 16 ? "\\u000" : "\\u001", 5);
      out += 5;
      byte = (uint8_t)"0123456789abcdef"[byte & 15];
    } else if (byte == '"' || byte == '\\') {
      *out++ = '\\';
    }
    *out++ = byte;
  }
  return out;
}
