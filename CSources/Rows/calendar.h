// The proleptic Gregorian calendar, for dates and time zones.
#pragma once

#include <stdint.h>

// Days since 1970. Years begin in March here, so that a leap day is their last.
static inline int64_t first_day(int year, int month) {
  uint32_t count = (uint32_t)(12 * (year + 400) + month - 3), y = count / 12;
  return (int64_t)(365 * y + y / 4 - y / 100 + y / 400 + (153 * (count % 12) + 2) / 5) - 865565;
}
