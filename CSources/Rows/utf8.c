#include "CCycladesRows.h"

// Accents, Hangul vowels and final consonants, and the voicing marks of kana.
static bool is_combining(uint32_t point) {
  return (point >= 0x300 && point < 0x370) || (point >= 0x1160 && point < 0x1200)
    || point == 0x3099 || point == 0x309A;
}

uint32_t cyc_cell_flags(const uint8_t *bytes, uint32_t length) {
  uint8_t bits = 0;
  for (uint32_t at = 0; at < length; at++) bits |= bytes[at];
  if (bits < 0x80) return 0;
  static const uint32_t least[] = {0, 0x80, 0x800, 0x10000};
  const uint32_t invalid = CYC_CELL_NON_ASCII | CYC_CELL_INVALID;
  uint32_t flags = CYC_CELL_NON_ASCII;
  for (uint32_t at = 0; at < length;) {
    uint8_t lead = bytes[at++];
    if (lead < 0x80) continue;
    uint32_t more = 1u + (lead >= 0xE0) + (lead >= 0xF0), point = lead & (0x3Fu >> more);
    if (lead < 0xC0 || lead > 0xF4 || more > length - at) return invalid;
    for (uint32_t i = 0; i < more; i++) {
      if ((bytes[at] & 0xC0) != 0x80) return invalid;
      point = point << 6 | (bytes[at++] & 0x3Fu);
    }
    if (point < least[more] || point > 0x10FFFF || point >> 11 == 0xD800 >> 11) return invalid;
    if (is_combining(point)) flags |= CYC_CELL_COMBINING;
  }
  return flags;
}
