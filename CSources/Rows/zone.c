// Time zones from TZif files. glibc has one zone per process, and Foundation needs ICU.
//
// A file lists transitions, and ends with a POSIX TZ rule for later years. The calendar repeats
// every 400 years, so the rule is expanded for one such cycle, onto which later times are mapped.
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "CCycladesRows.h"
#include "calendar.h"

#define DAY 86400
#define CYCLE ((int64_t)146097 * DAY)
#define RULE_YEARS 406 // a cycle, and a margin at both ends
#define HEADER_BYTES 44
#define LARGEST_FILE 65536

typedef enum { UTC, LOCAL } time_scale;

typedef struct {
  int64_t start[2]; // by time_scale
  int32_t offset;
} period;

struct cyc_zone {
  int64_t cycle_end; // INT64_MAX without a daylight saving rule
  size_t count;
  size_t cached; // the period of the last lookup
  period periods[];
};

static cyc_zone *create(int32_t offset, size_t transitions) {
  cyc_zone *zone = malloc(sizeof *zone + (transitions + 1) * sizeof(period));
  if (zone == NULL) return NULL;
  *zone = (cyc_zone){.cycle_end = INT64_MAX, .count = 1};
  zone->periods[0] = (period){{INT64_MIN, INT64_MIN}, offset};
  return zone;
}

// Ignores a transition that is older than the last one.
static void add_transition(cyc_zone *zone, int64_t time, int32_t offset) {
  const period *last = &zone->periods[zone->count - 1];
  if (time < last->start[UTC]) return;
  // The old offset holds until a gap or an overlap is over.
  int64_t local = time + (offset > last->offset ? offset : last->offset);
  if (local < last->start[LOCAL]) local = last->start[LOCAL];
  zone->periods[zone->count++] = (period){{time, local}, offset};
}

// POSIX rules, as in CET-1CEST,M3.5.0,M10.5.0/3.

typedef struct {
  const char *at;
  bool failed;
} parser;

static bool take(parser *p, char byte) {
  if (*p->at != byte) return false;
  p->at++;
  return true;
}

static void expect(parser *p, char byte) {
  if (!take(p, byte)) p->failed = true;
}

static int number(parser *p, int least, int most) {
  const char *start = p->at;
  int value = 0;
  while (*p->at >= '0' && *p->at <= '9' && value <= most) value = value * 10 + (*p->at++ - '0');
  p->failed |= p->at == start || value < least || value > most;
  return value;
}

static void skip_abbreviation(parser *p) {
  bool is_quoted = take(p, '<');
  p->at += strcspn(p->at, is_quoted ? ">" : "+-,0123456789\n");
  if (is_quoted) expect(p, '>');
}

static int32_t duration(parser *p) {
  int sign = !take(p, '+') && take(p, '-') ? -1 : 1;
  int32_t seconds = 3600 * number(p, 0, 167);
  if (take(p, ':')) seconds += 60 * number(p, 0, 59);
  if (take(p, ':')) seconds += number(p, 0, 59);
  return sign * seconds;
}

static int64_t transition_day(parser *p, int year) {
  if (take(p, 'J')) { // February 29 is not counted
    int day = number(p, 1, 365);
    return day < 60 ? first_day(year, 1) + day - 1 : first_day(year, 3) + day - 60;
  }
  if (!take(p, 'M')) return first_day(year, 1) + number(p, 0, 365);
  int month = number(p, 1, 12);
  expect(p, '.');
  int week = number(p, 1, 5);
  expect(p, '.');
  int64_t day = first_day(year, month) + 7 * (week - 1);
  day += ((number(p, 0, 6) - 4 - day) % 7 + 7) % 7; // day 0 was a Thursday
  return day < first_day(year, month + 1) ? day : day - 7;
}

static int64_t local_transition(parser *p, int year) {
  expect(p, ',');
  int64_t day = transition_day(p, year);
  return day * DAY + (take(p, '/') ? duration(p) : 7200);
}

static bool add_rule(cyc_zone *zone, const char *footer) {
  parser p = {.at = footer};
  expect(&p, '\n');
  if (take(&p, '\n')) return !p.failed;
  skip_abbreviation(&p);
  int32_t standard = -duration(&p);
  if (take(&p, '\n')) return !p.failed;
  skip_abbreviation(&p);
  int32_t daylight = *p.at == ',' ? standard + 3600 : -duration(&p);
  int64_t last_year = 1970 + zone->periods[zone->count - 1].start[UTC] / (CYCLE / 400);
  if (last_year > 9999) return false;
  int first_year = (last_year < 0 ? 0 : (int)last_year) - 2;
  const char *dates = p.at;
  for (int year = first_year; year < first_year + RULE_YEARS; year++) {
    p.at = dates;
    int64_t start = local_transition(&p, year) - standard;
    int64_t end = local_transition(&p, year) - daylight;
    if (end < start) add_transition(zone, end, standard);
    add_transition(zone, start, daylight);
    if (end >= start) add_transition(zone, end, standard);
  }
  zone->cycle_end = DAY * first_day(first_year + RULE_YEARS - 1, 1);
  return take(&p, '\n') && !p.failed;
}

// TZif: a block with 32-bit times and, from version 2 on, one with 64-bit times and the rule.

typedef struct {
  size_t time_bytes, transition_count, type_count;
  const uint8_t *times, *indices, *types, *end;
} block;

static int64_t big_endian(const uint8_t *bytes, size_t count) {
  int64_t value = (int8_t)bytes[0];
  for (size_t i = 1; i < count; i++) value = value * 256 + bytes[i];
  return value;
}

static bool read_block(const uint8_t *at, const uint8_t *end, size_t time_bytes, block *b) {
  if (end - at < HEADER_BYTES || memcmp(at, "TZif", 4) != 0) return false;
  // UT flags, standard time flags, leap seconds, transitions, types and abbreviations.
  const uint64_t widths[6] = {1, 1, time_bytes + 4, time_bytes + 1, 6, 1};
  uint64_t counts[6], size = HEADER_BYTES;
  for (int i = 0; i < 6; i++) {
    counts[i] = (uint32_t)big_endian(at + 20 + 4 * i, 4);
    size += counts[i] * widths[i];
  }
  if (size > (uint64_t)(end - at)) return false;
  *b = (block){time_bytes, counts[3], counts[4], .times = at + HEADER_BYTES, .end = at + size};
  b->indices = b->times + b->transition_count * time_bytes;
  b->types = b->indices + b->transition_count;
  return b->type_count > 0;
}

static bool add_transitions(cyc_zone *zone, const block *b) {
  for (size_t i = 0; i < b->transition_count; i++) {
    int64_t time = big_endian(b->times + i * b->time_bytes, b->time_bytes);
    if (b->indices[i] >= b->type_count || time < -INT64_MAX / 2 || time > INT64_MAX / 2) {
      return false;
    }
    add_transition(zone, time, (int32_t)big_endian(b->types + 6 * b->indices[i], 4));
  }
  return true;
}

// A zero byte follows the file's bytes.
static cyc_zone *decode(const uint8_t *bytes, size_t length) {
  block b;
  if (!read_block(bytes, bytes + length, 4, &b)) return NULL;
  bool has_rule = bytes[4] != 0;
  if (has_rule && !read_block(b.end, bytes + length, 8, &b)) return NULL;
  cyc_zone *zone = create((int32_t)big_endian(b.types, 4), b.transition_count + 2 * RULE_YEARS);
  if (zone == NULL) return NULL;
  if (add_transitions(zone, &b) && (!has_rule || add_rule(zone, (const char *)b.end))) return zone;
  free(zone);
  return NULL;
}

static cyc_zone *open_file(const char *name) {
  // No zone's name has a dot, and "localtime" differs between the machines of a job.
  if (name[0] == '/' || strchr(name, '.') != NULL || strcmp(name, "localtime") == 0) return NULL;
  const char *folder = getenv("TZDIR");
  if (folder == NULL || folder[0] == 0) folder = "/usr/share/zoneinfo";
  char path[PATH_MAX];
  if (snprintf(path, sizeof path, "%s/%s", folder, name) >= (int)sizeof path) return NULL;
  FILE *file = fopen(path, "rbe");
  if (file == NULL) return NULL;
  uint8_t *bytes = calloc(LARGEST_FILE + 1, 1);
  cyc_zone *zone = bytes == NULL ? NULL : decode(bytes, fread(bytes, 1, LARGEST_FILE, file));
  free(bytes);
  fclose(file);
  return zone;
}

// +01, +0100 or +01:00.
static cyc_zone *open_fixed(const char *name) {
  parser p = {.at = name + 1};
  size_t length = strlen(p.at);
  int hhmm = length == 4 ? number(&p, 0, 2359) : 100 * number(&p, 0, 23);
  if (length == 5 && p.at == name + 3 && take(&p, ':')) hhmm += number(&p, 0, 59);
  else if (length != 2 && length != 4) return NULL;
  if (p.failed || *p.at != 0 || hhmm % 100 > 59) return NULL;
  return create((name[0] == '-' ? -60 : 60) * (hhmm / 100 * 60 + hhmm % 100), 0);
}

cyc_zone *cyc_zone_open(const char *name) {
  if (strcmp(name, "UTC") == 0) return create(0, 0);
  return name[0] == '+' || name[0] == '-' ? open_fixed(name) : open_file(name);
}

void cyc_zone_close(cyc_zone *zone) { free(zone); }

static inline int32_t offset_at(cyc_zone *zone, int64_t time, time_scale scale) {
  if (time > zone->cycle_end) {
    time = zone->cycle_end - CYCLE + (int64_t)(((uint64_t)time - zone->cycle_end) % CYCLE);
  }
  const period *p = &zone->periods[zone->cached];
  if (time >= p->start[scale] && (zone->cached + 1 == zone->count || time < p[1].start[scale])) {
    return p->offset;
  }
  p = zone->periods;
  for (size_t count = zone->count; count > 1; count -= count / 2) {
    p = __builtin_unpredictable(p[count / 2].start[scale] <= time) ? p + count / 2 : p;
  }
  zone->cached = (size_t)(p - zone->periods);
  return p->offset;
}

int32_t cyc_zone_offset(cyc_zone *zone, int64_t utc_seconds) {
  return offset_at(zone, utc_seconds, UTC);
}

int64_t cyc_zone_instant(cyc_zone *zone, int64_t local_seconds) {
  int64_t instant, offset = offset_at(zone, local_seconds, LOCAL);
  if (!__builtin_sub_overflow(local_seconds, offset, &instant)) return instant;
  return local_seconds < 0 ? INT64_MIN : INT64_MAX;
}
