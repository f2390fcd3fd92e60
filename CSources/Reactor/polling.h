// Adaptive busy-polling, modelled on KVM's halt polling: while most waits are brief, a reactor
// polls for that long before it sleeps. A client that sends commands one at a time avoids the
// wake-up latency, and an idle reactor never polls.
//
// Brief and long waits often take turns, as for a client and the disk. So, as in a two-level branch
// predictor, a wait is judged by those that have followed the same pattern.
#ifndef CYC_POLLING_H
#define CYC_POLLING_H

#include <stdbool.h>
#include <stdint.h>

enum {
  CYC_BRIEF_WAIT_NS = 100 * 1000,
  CYC_BRIEF_WAITS_MIN = 6,
  CYC_WAIT_PATTERNS = 4,
  CYC_POLL_PREEMPTED_NS = 1000 * 1000,
  CYC_POLL_BACKOFF = 10,
  CYC_POLL_BACKOFF_MAX_NS = 1000 * 1000 * 1000,
};

typedef struct cyc_polling {
  bool is_adaptive;
  uint8_t pattern;  // one bit for each of the last two waits, set if it was brief
  uint8_t brief_waits[CYC_WAIT_PATTERNS];  // the same for the last eight after each pattern
  uint64_t resumes_at;
} cyc_polling;

// The polling deadline for a wait that begins now.
static inline uint64_t cyc_polling_deadline(const cyc_polling *p, uint64_t now) {
  bool pays = __builtin_popcount(p->brief_waits[p->pattern]) >= CYC_BRIEF_WAITS_MIN;
  return pays && now >= p->resumes_at ? now + CYC_BRIEF_WAIT_NS : 0;
}

static inline void cyc_polling_note_wait(cyc_polling *p, uint64_t duration) {
  bool is_brief = duration < CYC_BRIEF_WAIT_NS;
  p->brief_waits[p->pattern] = (uint8_t)(p->brief_waits[p->pattern] << 1 | is_brief);
  p->pattern = (uint8_t)((p->pattern << 1 | is_brief) % CYC_WAIT_PATTERNS);
}

// Yielding to a busy thread costs a whole time slice, whereas a sleeping thread is woken at once.
// After such a yield, polling backs off for a multiple of the time lost.
static inline void cyc_polling_note_yield(cyc_polling *p, uint64_t duration, uint64_t now) {
  if (duration < CYC_POLL_PREEMPTED_NS) return;
  uint64_t backoff = duration * CYC_POLL_BACKOFF;
  p->resumes_at = now + (backoff < CYC_POLL_BACKOFF_MAX_NS ? backoff : CYC_POLL_BACKOFF_MAX_NS);
}

#endif
