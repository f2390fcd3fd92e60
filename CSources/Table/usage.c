/*
 * Access statistics and the choice of keys to evict: approximations of LRU and LFU.
 *
 * Time is counted in periods, and an entry holds that of its last use. Periods wrap around, so a
 * key that was idle for very long has a small chance to seem recent.
 *
 * LRU: a period ends when a sixteenth of the evictable keys have been used in it. So their order is
 * equally well known at any rate of commands, and beside any number of other keys. The table keeps
 * the time of each period, by which keys of different tables are compared.
 *
 * LFU: a period is a minute. An entry also has a logarithmic counter, which loses one in each
 * period. Its scale and decay are the defaults of Redis.
 *
 * A clock hand samples the keys. It moves on only when an eviction is applied, so nodes that ask at
 * the same time get the same victims.
 */
#include "table.h"

enum {
  PERIODS_PER_TURNOVER = 16,
  UNREAD_AGE_MAX = 20, /* in a full cache, a key that nobody uses is evicted by then */
  MINUTE = 60 * 1000,
  SPARED_TIME = 1000,
  TICK = 10, /* milliseconds */
  LOG_FACTOR = 10,
  SAMPLES = 16 * CYC_VICTIMS_MAX,
  SAMPLES_MAX = SAMPLES + 64 /* a bucket is sampled as a whole */
};

/* Keys whose deadlines were set one after another are adjacent in the heap, and would only be
 * compared with each other. So the hand jumps by a prime, which still visits them all. */
static const uint64_t STRIDE = 0x9e3779b1;

/* ---- Recording --------------------------------------------------------------------------------*/

static uint64_t evictable_count(const cyc_space *space, bool is_volatile) {
  return is_volatile ? space->heap.count : space->count;
}

static unsigned age_of(const cyc_usage *usage, const cyc_entry *entry) {
  return (unsigned)(usage->period - entry->period) % CYC_PERIODS;
}

static void record_time(cyc_usage *usage) {
  if (usage->last_uses != NULL) usage->last_uses[usage->period] = (uint32_t)(usage->now / TICK);
}

static void end_period(cyc_usage *usage) {
  record_time(usage);
  usage->stamped = 0;
  usage->period = (usage->period + 1) % CYC_PERIODS;
  if (usage->led_periods < CYC_PERIODS) usage->led_periods++;
  record_time(usage);
}

void cyc_usage_note_new(cyc_usage *usage, const cyc_space *space, cyc_entry *entry) {
  const cyc_policy policy = usage->policy;
  usage->is_used = true;
  entry->period = usage->period & (CYC_PERIODS - 1);
  if (policy.merit == CYC_MERIT_FREQUENCY || (policy.is_volatile && entry->timer == 0)) return;
  if (++usage->stamped > evictable_count(space, policy.is_volatile) / PERIODS_PER_TURNOVER) {
    end_period(usage);
  }
}

void cyc_usage_update(cyc_usage *usage, const cyc_space *space, cyc_entry *entry) {
  if (usage->policy.merit == CYC_MERIT_FREQUENCY) {
    const unsigned age = age_of(usage, entry), uses = entry->uses > age ? entry->uses - age : 0;
    usage->random = usage->random * 6364136223846793005u + 1;
    const bool rises = (usage->random >> 32) * (uses * LOG_FACTOR + 1) <= UINT32_MAX;
    entry->uses = (uses + (rises && uses < CYC_USES_MAX)) & CYC_USES_MAX;
  }
  cyc_usage_note_new(usage, space, entry);
}

void cyc_table_track(cyc_table *table, cyc_policy policy, bool is_leading, uint64_t now) {
  cyc_usage *usage = &table->usage;
  const bool is_new_minute = now / MINUTE != usage->now / MINUTE;
  usage->policy = policy;
  usage->now = now;
  if (!is_leading) usage->spared_at = now - usage->evicted_at > SPARED_TIME ? now : 0;
  if (policy.merit == CYC_MERIT_FREQUENCY && is_new_minute) end_period(usage);
  if (policy.merit == CYC_MERIT_RECENCY && usage->last_uses == NULL) {
    usage->last_uses = cyc_table_allocate(NULL, CYC_PERIODS * sizeof(uint32_t));
    for (unsigned i = 0; i < CYC_PERIODS; i++) usage->last_uses[i] = (uint32_t)(now / TICK);
  }
  if (usage->is_used) record_time(usage);
  usage->is_used = false;
}

/* ---- Ranking ----------------------------------------------------------------------------------*/

/* A follower sees no reads, so the most read keys would seem the oldest to a new leader. A key that
 * its predecessor has spared for long counts as used at the takeover. So do all keys of a table
 * from which it has evicted none lately. */
static unsigned presumed_age(const cyc_usage *usage, const cyc_entry *entry, unsigned spared) {
  const unsigned age = age_of(usage, entry);
  return age > usage->led_periods + spared ? usage->led_periods : age;
}

static double coldness_of(const cyc_table *table, const cyc_entry *entry, cyc_merit merit) {
  const cyc_usage *usage = &table->usage;
  if (merit == CYC_MERIT_TIME) {
    const uint64_t deadline = cyc_heap_deadline(&table->space.heap, entry);
    return 1 / (double)(deadline > table->time ? deadline - table->time : 1);
  }
  if (merit == CYC_MERIT_FREQUENCY) {
    const int idle = (int)presumed_age(usage, entry, 0) - entry->uses;
    return idle >= 0 ? 1.0 + idle : 1 / (double)((uint64_t)1 << 2 * -idle);
  }
  if (merit == CYC_MERIT_NONE) return 1;
  const unsigned age = presumed_age(usage, entry, UNREAD_AGE_MAX);
  if (usage->last_uses == NULL) return 1.0 + age;
  const uint32_t used_at = usage->last_uses[(usage->period - age) % CYC_PERIODS];
  const uint64_t idle = (uint32_t)(usage->now / TICK) - used_at;
  const uint64_t idle_max = (usage->now - usage->spared_at) / TICK;
  /* Within a period the largest goes last: it may be the new value that needs the room. */
  const double order = age - entry->value_length / 0x1p32;
  return 1 + (double)(idle < idle_max ? idle : idle_max) + order / CYC_PERIODS;
}

/* Moves the hand over the next keys, but over none twice. Returns their number. */
static unsigned sample(cyc_table *table, bool is_volatile, const cyc_entry **entries) {
  cyc_hand *hand = &table->usage.reached;
  const uint64_t all = evictable_count(&table->space, is_volatile);
  unsigned count = 0;
  while (count < SAMPLES && table->usage.sampled + count < all) {
    if (is_volatile) {
      hand->timer = (hand->timer + STRIDE) % all;
      __builtin_prefetch(entries[count++] = table->space.heap.timers[hand->timer].entry);
      continue;
    }
    for (const cyc_bucket *b = cyc_space_bucket(&table->space, hand->position, &hand->position);
         b != NULL; b = b->chained ? b->lanes[CYC_LINK] : NULL) {
      for (unsigned lane = 0; lane < cyc_lanes_of(b) && count < SAMPLES_MAX; lane++) {
        if (b->tags[lane] != 0) __builtin_prefetch(entries[count++] = b->lanes[lane]);
      }
    }
  }
  table->usage.sampled += count;
  return count;
}

uint32_t cyc_table_victims(cyc_table *table, cyc_policy policy, bool is_first, cyc_victim *out) {
  if (is_first) {
    table->usage.reached = table->usage.hand;
    table->usage.sampled = 0;
  }
  const cyc_entry *entries[SAMPLES_MAX];
  const unsigned count = sample(table, policy.is_volatile, entries);
  const unsigned wanted =
      is_first || count >= SAMPLES ? CYC_VICTIMS_MAX : count * CYC_VICTIMS_MAX / SAMPLES + 1;
  unsigned found = 0;
  for (unsigned i = 0; i < count; i++) {
    const double coldness = coldness_of(table, entries[i], policy.merit);
    if (found == wanted && coldness <= out[found - 1].coldness) continue;
    unsigned place = found < wanted ? found++ : found - 1;
    for (; place > 0 && out[place - 1].coldness < coldness; place--) out[place] = out[place - 1];
    out[place] = (cyc_victim){{entries[i]->bytes, entries[i]->key_length}, coldness};
  }
  return found;
}

uint64_t cyc_table_evictable_count(const cyc_table *table, bool is_volatile) {
  return evictable_count(&table->space, is_volatile);
}

void cyc_table_note_eviction(cyc_table *table, bool is_leading) {
  table->usage.hand = table->usage.reached;
  table->usage.evicted_at = table->usage.now;
  if (!is_leading) table->usage.led_periods = 0;
}

cyc_table_item cyc_table_sample_expiring(const cyc_table *table, uint32_t number) {
  const cyc_heap *heap = &table->space.heap;
  assert(number < heap->count);
  return cyc_table_item_of(table, heap->timers[number * STRIDE % heap->count].entry);
}
