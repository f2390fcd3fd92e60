// Core Foundation, if the program links all of Foundation.
#include "internal.h"

#define WEAK __attribute__((weak))

WEAK void *CFStringCreateWithCString(void *allocator, const char *text, uint32_t encoding);
WEAK void *CFTimeZoneCreateWithName(void *allocator, void *name, bool tries_abbreviation);
WEAK void *CFTimeZoneCreateWithTimeIntervalFromGMT(void *allocator, double seconds);
WEAK void CFTimeZoneSetDefault(void *zone);
WEAK void CFRelease(void *object);

void cyc_set_formatter_zone(const char *name, double offset) {
  if (CFTimeZoneSetDefault == NULL) return;
  const uint32_t utf8 = 0x08000100;
  void *text = name != NULL ? CFStringCreateWithCString(NULL, name, utf8) : NULL;
  void *zone = text != NULL ? CFTimeZoneCreateWithName(NULL, text, true)
                            : CFTimeZoneCreateWithTimeIntervalFromGMT(NULL, offset);
  if (text != NULL) CFRelease(text);
  if (zone == NULL) return;
  CFTimeZoneSetDefault(zone);
  CFRelease(zone);
}
