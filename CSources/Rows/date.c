// Dates and times as tables have them. strptime would accept February 30, and has no fractions.
#include <string.h>

#include "CCycladesRows.h"
#include "calendar.h"

typedef struct {
  const uint8_t *at, *end;
  int year, month, day, hour, minute, second;
  cyc_date date;
} parser;

static const char *const months[] = {
  "january", "february", "march", "april", "may", "june", "july", "august", "september",
  "october", "november", "december", NULL};
static const char *const weekdays[] = {
  "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday", NULL};

static inline uint8_t peek(const parser *p) { return p->at < p->end ? *p->at : 0; }
static inline bool is_digit(uint8_t byte) { return (uint8_t)(byte - '0') <= 9; }
static inline bool is_letter(uint8_t byte) { return (uint8_t)((byte | 0x20) - 'a') < 26; }

static inline bool take(parser *p, uint8_t byte) {
  if (p->at == p->end || *p->at != byte) return false;
  p->at++;
  return true;
}

// Takes a word in any letter case.
static bool word(parser *p, const char *text) {
  const uint8_t *at = p->at;
  for (; *text != 0; text++, at++) {
    if (at == p->end || (is_letter(*at) ? *at | 0x20 : *at) != (uint8_t)*text) return false;
  }
  p->at = at;
  return true;
}

// Newer versions of ICU put a narrow no-break space before AM and PM.
static void blanks(parser *p) {
  while (take(p, ' ') || word(p, "\xE2\x80\xAF") || word(p, "\xC2\xA0")) continue;
}

// Returns the number of digits.
static inline int digits(parser *p, int most, int *value) {
  int count = 0, sum = 0;
  for (; count < most && is_digit(peek(p)); count++) sum = sum * 10 + (*p->at++ - '0');
  *value = sum;
  return count;
}

// Takes three or more first letters of a name. Returns its position from 1, or 0.
static int name(parser *p, const char *const *names) {
  for (int i = 0; is_letter(peek(p)) && names[i] != NULL; i++) {
    const uint8_t *at = p->at;
    while (at < p->end && (*at | 0x20) == names[i][at - p->at]) at++;
    if (at - p->at < 3 || (at < p->end && is_letter(*at))) continue;
    p->at = at;
    return i + 1;
  }
  return 0;
}

static bool fraction(parser *p) {
  int value, count = digits(p, 9, &value);
  p->date.decimals = (uint8_t)count;
  for (int i = count; i < 9; i++) value *= 10;
  p->date.nanoseconds = (uint32_t)value;
  while (take(p, '0')) continue;
  return count > 0;
}

static bool meridiem(parser *p) {
  bool is_afternoon = word(p, "pm") || word(p, "p.m.");
  if (!is_afternoon && !word(p, "am") && !word(p, "a.m.")) return false;
  p->hour = p->hour > 12 ? 99 : p->hour % 12 + 12 * is_afternoon;
  return true;
}

// Takes a zone if there is one. Names such as CST stand for several, and are not taken.
static bool zone(parser *p) {
  if (word(p, "z") || word(p, "utc") || word(p, "gmt")) p->date.zone = CYC_ZONE_Z;
  int sign = take(p, '+') ? 1 : take(p, '-') ? -1 : 0, hours, minutes;
  if (sign == 0) return true;
  if (digits(p, 2, &hours) == 0) return false;
  bool has_colon = take(p, ':');
  int count = digits(p, 2, &minutes);
  p->date.zone = has_colon ? CYC_ZONE_COLON : count > 0 ? CYC_ZONE_COMPACT : CYC_ZONE_HOURS;
  p->date.offset = (int16_t)(sign * (60 * hours + minutes));
  // Go and Java add the zone's name to its offset.
  if (take(p, ' ') || take(p, '[')) {
    while (is_letter(peek(p)) || peek(p) == '/' || peek(p) == '_') p->at++;
    take(p, ']');
  }
  return hours < 24 && minutes < 60 && (count == 2 || (count == 0 && !has_colon));
}

// Takes all that follows a day.
static bool time_of_day(parser *p) {
  if (p->at == p->end) return true;
  const uint8_t *start = p->at;
  bool has_t = p->date.has_t = word(p, "t");
  if (!has_t && !take(p, ':')) take(p, ',');
  blanks(p);
  if (p->at == start || digits(p, 2, &p->hour) == 0) return false;
  p->date.precision = CYC_DATE_MINUTE;
  if (take(p, ':') || !has_t || is_digit(peek(p))) {
    if (digits(p, 2, &p->minute) != 2) return false;
  }
  if (take(p, ':') || is_digit(peek(p))) {
    p->date.precision = CYC_DATE_SECOND;
    if (digits(p, 2, &p->second) != 2) return false;
    if ((take(p, '.') || take(p, ',')) && !fraction(p)) return false;
  }
  if (p->at == p->end) return true;
  blanks(p);
  if (meridiem(p)) blanks(p);
  return zone(p) && p->at == p->end;
}

static cyc_date finish(parser *p, uint8_t status) {
  if (p->month < 1 || p->month > 12 || p->day < 1 || p->day > 31) return (cyc_date){0};
  if (!time_of_day(p)) return (cyc_date){.status = CYC_DATE_PREFIX};
  int64_t day = first_day(p->year, p->month) + p->day - 1;
  int time = 3600 * p->hour + 60 * p->minute + p->second;
  bool exists = (p->day <= 28 || day < first_day(p->year, p->month + 1)) && time <= 86400
    && p->minute < 60 && p->second <= 60;
  p->date.seconds = 86400 * day + time - 60 * p->date.offset;
  p->date.status = exists || status == CYC_DATE_SHORT_YEAR ? status : CYC_DATE_IMPOSSIBLE;
  return p->date;
}

static parser begin(cyc_cell cell) {
  parser p = {cell.bytes, cell.bytes + cell.length, .month = 1, .day = 1};
  p.date.precision = CYC_DATE_DAY;
  while (take(&p, ' ')) continue;
  while (p.end > p.at && p.end[-1] == ' ') p.end--;
  return p;
}

static void gap(parser *p) {
  if (!take(p, '-') && !take(p, '/') && !take(p, '.')) take(p, ',');
  while (take(p, ' ')) continue;
}

static cyc_date last_year(parser *p, uint8_t status) {
  int count = digits(p, 5, &p->year);
  if (count != 4 && count != 2) return (cyc_date){0};
  return finish(p, count == 4 ? status : CYC_DATE_SHORT_YEAR);
}

// "Jan 15, 2024" or "January 2024", after the month.
static cyc_date month_first(parser *p) {
  gap(p);
  if (digits(p, 4, &p->day) == 4 && p->at == p->end) {
    p->year = p->day, p->day = 1;
    return finish(p, CYC_DATE_VALID);
  }
  if (!word(p, "st") && !word(p, "nd") && !word(p, "rd")) word(p, "th");
  gap(p);
  return last_year(p, CYC_DATE_VALID);
}

// Out of line, so that the fast path sets up no parser.
__attribute__((noinline)) static cyc_date any_form(cyc_cell cell, uint8_t order) {
  const cyc_date none = {0};
  parser p = begin(cell);
  if (!is_digit(peek(&p))) {
    if (cell.length < 8) return none;
    if (name(&p, weekdays) > 0) gap(&p);
    if ((p.month = name(&p, months)) > 0) return month_first(&p);
  }
  int first, second, width = digits(&p, 8, &first), second_width = 0;
  if (width == 8 && (p.at == p.end || peek(&p) == 'T')) {
    p.year = first / 10000, p.month = first / 100 % 100, p.day = first % 100;
    return finish(&p, CYC_DATE_VALID);
  }
  if (width != 1 && width != 2 && width != 4) return none;
  uint8_t mark = peek(&p);
  gap(&p);
  bool is_named = !is_digit(peek(&p));
  if (is_named) second = name(&p, months);
  else second_width = digits(&p, 2, &second);
  if (width == 4 && mark == '-' && second_width == 2 && p.at == p.end) {
    p.year = first, p.month = second, p.date.precision = CYC_DATE_MONTH;
    return finish(&p, CYC_DATE_VALID);
  }
  if (!is_named && (peek(&p) != mark || (mark != '-' && mark != '/' && mark != '.'))) return none;
  gap(&p);
  if (width == 4) {
    p.year = first, p.month = second;
    digits(&p, 3, &p.day);
    return finish(&p, CYC_DATE_VALID);
  }
  if (!is_named) p.date.order = first > 12 ? CYC_DAY_FIRST : second > 12 ? CYC_MONTH_FIRST : 0;
  if (is_named || p.date.order != 0) order = is_named ? CYC_DAY_FIRST : p.date.order;
  p.day = order == CYC_MONTH_FIRST ? second : first;
  p.month = order == CYC_MONTH_FIRST ? first : second;
  cyc_date date = last_year(&p, order == 0 && first != second ? CYC_DATE_TWO_WAYS : CYC_DATE_VALID);
  // 1.2.10 is a version, and 10.1.20.3 an address.
  bool is_odd = date.status == CYC_DATE_PREFIX || width + second_width < 4;
  return mark == '.' && p.year < 100 && is_odd ? none : date;
}

// Returns -1 unless both bytes are digits.
static inline int two_digits(const uint8_t *at) {
  return is_digit(at[0]) && is_digit(at[1]) ? (at[0] - '0') * 10 + (at[1] - '0') : -1;
}

// Adds THH:MM:SS, with any fraction and Z, to a day. A blank may stand for the T.
static inline bool plain_time(const uint8_t *at, const uint8_t *end, cyc_date *date) {
  if (end - at < 9 || (at[0] != ' ' && at[0] != 'T') || at[3] != ':' || at[6] != ':') return false;
  const unsigned hour = two_digits(at + 1), minute = two_digits(at + 4);
  const unsigned second = two_digits(at + 7);
  if (hour > 23 || minute > 59 || second > 59) return false;
  date->seconds += 3600 * hour + 60 * minute + second;
  date->precision = CYC_DATE_SECOND;
  date->has_t = at[0] == 'T';
  if (end[-1] == 'Z') {
    date->zone = CYC_ZONE_Z;
    end--;
  }
  if (at + 9 == end) return true;
  parser p = {.at = at + 9, .end = end};
  if (!take(&p, '.') || !fraction(&p)) return false;
  date->nanoseconds = p.date.nanoseconds;
  date->decimals = p.date.decimals;
  return p.at == end;
}

// The fast path takes a valid YYYY-MM-DD, except for a leap day, and the commonest times.
cyc_date cyc_date_parse(cyc_cell cell, uint8_t order) {
  static const uint8_t lengths[12] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
  const uint8_t *at = cell.bytes;
  if (cell.length < 10 || at[4] != '-' || at[7] != '-') return any_form(cell, order);
  int century = two_digits(at), year = two_digits(at + 2);
  int month = two_digits(at + 5), day = two_digits(at + 8);
  if (century < 0 || year < 0 || month < 1 || month > 12 || day < 1 || day > lengths[month - 1]) {
    return any_form(cell, order);
  }
  int64_t days = first_day(100 * century + year, month) + day - 1;
  cyc_date date = {.seconds = 86400 * days, .precision = CYC_DATE_DAY, .status = CYC_DATE_VALID};
  if (cell.length == 10 || plain_time(at + 10, at + cell.length, &date)) return date;
  return any_form(cell, order);
}

// `unit` is 'r' for seconds since 2001, a digit for the decimal places of a unit since 1970, or 0.
static cyc_date since_epoch(parser *p, char unit) {
  const int64_t second = 1000000000;
  const bool is_negative = take(p, '-');
  if (!is_digit(peek(p))) return (cyc_date){0};
  __int128 time = 0;
  for (int count = 0; count < 22 && is_digit(peek(p)); count++) time = time * 10 + (*p->at++ - '0');
  if (take(p, '.')) fraction(p);
  time = time * second + p->date.nanoseconds;
  const int places = is_digit((uint8_t)unit) ? unit - '0' : 0;
  for (int i = 0; i < places; i++) time /= 10;
  time = (is_negative ? -time : time) + (unit == 'r' ? 978307200 * second : 0);
  const int64_t rest = (int64_t)((time % second + second) % second);
  time = (time - rest) / second;
  if (p->at != p->end || time < 86400 * first_day(0, 1) || time >= 86400 * first_day(10000, 1)) {
    return (cyc_date){0};
  }
  const int decimals = rest == 0 && places > 0 ? 0 : p->date.decimals + places;
  return (cyc_date){.seconds = (int64_t)time, .nanoseconds = (uint32_t)rest,
    .precision = CYC_DATE_SECOND, .decimals = (uint8_t)(decimals > 9 ? 9 : decimals),
    .zone = CYC_ZONE_Z, .has_t = true, .status = CYC_DATE_VALID};
}

static bool conversion(parser *p, char letter) {
  switch (letter) {
  case 'Y': return digits(p, 4, &p->year) == 4;
  case 'y':
    if (digits(p, 2, &p->year) != 2) return false;
    p->year += p->year < 69 ? 2000 : 1900;
    return true;
  case 'm': return digits(p, 2, &p->month) > 0;
  case 'b': case 'B': return (p->month = name(p, months)) > 0;
  case 'a': case 'A': return name(p, weekdays) > 0;
  case 'd': case 'e': return digits(p, 2, &p->day) > 0;
  case 'H': case 'I': p->date.precision = CYC_DATE_MINUTE; return digits(p, 2, &p->hour) > 0;
  case 'M': return digits(p, 2, &p->minute) > 0;
  case 'S': p->date.precision = CYC_DATE_SECOND; return digits(p, 2, &p->second) > 0;
  case 'f': return fraction(p);
  case 'p': return meridiem(p);
  case 'z': case 'Z': return zone(p) && p->date.zone != 0;
  default: return take(p, (uint8_t)letter);
  }
}

cyc_date cyc_date_match(cyc_cell cell, const char *format) {
  parser p = begin(cell);
  if (strncmp(format, "%s", 2) == 0) return since_epoch(&p, format[2]);
  for (; *format != 0; format++) {
    if (*format == ' ') {
      blanks(&p);
    } else if (*format == '%' && format[1] != 0) {
      if (!conversion(&p, *++format)) return (cyc_date){0};
    } else if (!take(&p, (uint8_t)*format)) {
      return (cyc_date){0};
    }
  }
  if (p.date.precision > CYC_DATE_DAY && p.at != p.end) return (cyc_date){0};
  return finish(&p, CYC_DATE_VALID);
}

static inline uint8_t *put(uint8_t *out, char mark, uint32_t value, int count) {
  if (mark != 0) *out++ = (uint8_t)mark;
  for (int i = count; i-- > 0; value /= 10) out[i] = (uint8_t)('0' + value % 10);
  return out + count;
}

uint32_t cyc_date_write(cyc_date date, uint8_t *start) {
  int64_t local = date.seconds + 60 * date.offset, zero = first_day(0, 1);
  if (local < 86400 * zero || local >= 86400 * first_day(10000, 1)) return 0;
  int64_t day = (local - 86400 * zero) / 86400 + zero;
  uint32_t time = (uint32_t)(local - 86400 * day);
  // By the mean length of a month, which is at most one month late.
  int month = (int)((day - zero + 3) * 4800 / 146097);
  if (first_day(0, month + 1) > day) month--;
  uint8_t *out = put(start, 0, (uint32_t)month / 12, 4);
  if (date.precision >= CYC_DATE_MONTH) out = put(out, '-', (uint32_t)month % 12 + 1, 2);
  if (date.precision >= CYC_DATE_DAY) {
    out = put(out, '-', (uint32_t)(day - first_day(0, month + 1) + 1), 2);
  }
  if (date.precision < CYC_DATE_MINUTE) return (uint32_t)(out - start);
  out = put(put(out, date.has_t ? 'T' : ' ', time / 3600, 2), ':', time / 60 % 60, 2);
  if (date.precision == CYC_DATE_SECOND) out = put(out, ':', time % 60, 2);
  if (date.decimals > 0) out = put(out, '.', date.nanoseconds, 9) - (9 - date.decimals);
  uint32_t offset = (uint32_t)(date.offset < 0 ? -date.offset : date.offset);
  if (date.zone == CYC_ZONE_Z) *out++ = 'Z';
  if (date.zone >= CYC_ZONE_HOURS) out = put(out, date.offset < 0 ? '-' : '+', offset / 60, 2);
  if (date.zone > CYC_ZONE_HOURS) {
    out = put(out, date.zone == CYC_ZONE_COLON ? ':' : 0, offset % 60, 2);
  }
  return (uint32_t)(out - start);
}
