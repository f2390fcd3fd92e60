// Dates, timestamps and calendar periods.
//
// A written date is seconds << 62 | nanoseconds << 32 | its style, so it compares as its instant.
#include "internal.h"

INLINE int64_t floor_div(int64_t value, int64_t unit) {
  return value / unit - (value % unit < 0);
}

INLINE bool is_finite(wide value) { return value != CYC_FOREVER && value != -CYC_FOREVER; }

static wide written(cyc_date date) {
  uint32_t style = (uint32_t)(date.precision << 24 | date.decimals << 20 | date.zone << 17
    | date.has_t << 16 | (uint16_t)date.offset);
  return date.seconds * ((wide)1 << 62) + (wide)((uint64_t)date.nanoseconds << 32 | style);
}

// Makes a local time an instant, which is still written as before.
INLINE cyc_date placed(cyc_date date, cyc_zone *zone) {
  if (zone == NULL || date.zone != 0) return date;
  date.offset = (int16_t)((date.seconds - cyc_zone_instant(zone, date.seconds)) / 60);
  date.seconds -= 60 * date.offset;
  return date;
}

void cyc_set_date(cyc_column *column, uint32_t row, cyc_date date, cyc_zone *zone) {
  set_exact(column, row, written(placed(date, zone)));
  if (column->validity) set_valid(column, row);
}

INLINE cyc_date date_of(wide value, cyc_type type) {
  if (type.kind == CYC_TYPE_DATE) {
    return (cyc_date){.seconds = (int64_t)value * 86400, .precision = CYC_DATE_DAY};
  }
  if (type.kind == CYC_TYPE_WRITTEN_DATE) {
    uint32_t style = (uint32_t)value;
    return (cyc_date){(int64_t)(value >> 62), (uint32_t)(value >> 32) & 0x3FFFFFFF,
      .offset = (int16_t)style, .precision = (uint8_t)(style >> 24), .decimals = style >> 20 & 15,
      .zone = style >> 17 & 7, .has_t = style >> 16 & 1};
  }
  const wide unit = cyc_powers[type.scale];
  int64_t seconds = is_narrow(value) ? floor_div((int64_t)value, (int64_t)unit)
                                     : (int64_t)(value / unit - (value % unit < 0));
  uint32_t nanoseconds = (uint32_t)((value - seconds * unit) * cyc_powers[9 - type.scale]);
  return (cyc_date){seconds, nanoseconds, .precision = CYC_DATE_SECOND,
    .decimals = nanoseconds == 0 ? 0 : nanoseconds % 1000 == 0 ? 6 : 9,
    .zone = type.is_utc ? CYC_ZONE_Z : 0};
}

cyc_date cyc_date_of(wide value, cyc_type type) { return date_of(value, type); }

INLINE bool convert(wide *value, cyc_type from, cyc_type to, cyc_zone *zone) {
  cyc_date date = date_of(*value, from);
  if (to.kind == CYC_TYPE_WRITTEN_DATE) {
    *value = written(placed(date, zone));
    return true;
  }
  if (date.zone == 0) {
    date.seconds += 60 * date.offset;
    if (zone && to.is_utc) date.seconds = cyc_zone_instant(zone, date.seconds);
  }
  if (to.kind == CYC_TYPE_DATE) {
    *value = date.seconds / 86400;
    return date.seconds % 86400 == 0 && date.nanoseconds == 0;
  }
  const uint32_t unit = (uint32_t)cyc_powers[9 - to.scale];
  *value = date.seconds * cyc_powers[to.scale];
  if (date.nanoseconds == 0) return true;
  *value += date.nanoseconds / unit;
  return date.nanoseconds % unit == 0;
}

cyc_column cyc_to_time(
  cyc_batch *batch, cyc_column source, cyc_type from, cyc_type to, cyc_zone *zone) {
  cyc_column column = new_exact(batch, source.validity, to.scale);
  int64_t factor = 0;
  if (from.kind != CYC_TYPE_WRITTEN_DATE && to.kind == CYC_TYPE_TIMESTAMP && from.scale <= to.scale
    && (zone == NULL || from.is_utc || !to.is_utc)) {
    factor = (int64_t)cyc_powers[to.scale - from.scale] * (from.kind == CYC_TYPE_DATE ? 86400 : 1);
  }
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    wide value = exact_at(&source, row);
    if (factor != 0 && is_narrow(value)) {
      value = (wide)(int64_t)value * factor;
    } else if (cyc_is_valid(&source, row) && is_finite(value) && !convert(&value, from, to, zone)) {
      report(batch, row);
    }
    set_exact(&column, row, value);
  }
  return column;
}

// The calendar repeats every 400 years. These count from March of the year 0, so that a leap day
// is the last of its year.
enum { CYCLE_DAYS = 146097, CYCLE_MONTHS = 4800, EPOCH_DAY = 719468 };

static int64_t first_day(int64_t month) {
  int64_t cycle = floor_div(month - 2, CYCLE_MONTHS), rest = month - 2 - cycle * CYCLE_MONTHS;
  int64_t year = rest / 12, day = 365 * year + year / 4 - year / 100 + (153 * (rest % 12) + 2) / 5;
  return cycle * CYCLE_DAYS + day - EPOCH_DAY;
}

// By the mean length of a month, which is at most one month late.
static int64_t month_of(int64_t day) {
  int64_t month = floor_div((day + EPOCH_DAY + 5) * CYCLE_MONTHS, CYCLE_DAYS) + 2;
  return month - (first_day(month) > day);
}

cyc_column cyc_to_periods(
  cyc_batch *batch, cyc_column source, cyc_type from, uint8_t precision, cyc_zone *zone) {
  cyc_column column = new_exact(batch, NULL, 0);
  for (uint32_t row = 0; row < batch->count; row++) {
    int64_t period = 0;
    if (cyc_is_valid(&source, row) && is_finite(exact_at(&source, row))) {
      cyc_date date = date_of(exact_at(&source, row), from);
      const int64_t instant = date.seconds;
      if (date.zone == 0) date.seconds += 60 * date.offset;
      else if (zone) date.seconds += cyc_zone_offset(zone, date.seconds);
      period = floor_div(date.seconds, 3600);
      if (precision <= CYC_DATE_DAY) {
        period = floor_div(period, 24);
      } else {
        bool is_repeated = zone && date.zone && cyc_zone_instant(zone, date.seconds) != instant;
        period = 2 * period + is_repeated;
      }
      if (precision <= CYC_DATE_MONTH) period = month_of(period);
      if (precision == CYC_DATE_YEAR) period = floor_div(period, 12);
    } else {
      clear_valid(batch, &column, row);
    }
    set_exact(&column, row, period);
  }
  return column;
}

cyc_column cyc_period_dates(
  cyc_batch *batch, cyc_column periods, uint8_t precision, cyc_zone *zone) {
  cyc_column column = new_exact(batch, periods.validity, 0);
  for (uint32_t row = 0; row < batch->count; row++) {
    int64_t period = (int64_t)exact_at(&periods, row);
    if (precision == CYC_DATE_YEAR) period *= 12;
    if (precision <= CYC_DATE_MONTH) period = first_day(period);
    if (precision <= CYC_DATE_DAY) period *= 2 * 24;
    cyc_date start = {.seconds = (period >> 1) * 3600, .precision = precision, .has_t = true};
    if (period & 1) {
      int64_t later = cyc_zone_instant(zone, start.seconds) + 3 * 3600;
      start.offset = (int16_t)(cyc_zone_offset(zone, later) / 60);
      start.seconds -= 60 * start.offset;
      start.zone = CYC_ZONE_COLON;
    }
    set_exact(&column, row, cyc_is_valid(&periods, row) ? written(start) : 0);
  }
  return column;
}
