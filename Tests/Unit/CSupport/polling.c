#include "CCycladesTesting.h"

#include "../../../CSources/Reactor/polling.h"

uint64_t cyc_testing_polled_waits(uint64_t brief) {
  cyc_polling polling = {0};
  uint64_t polled = 0;
  for (unsigned wait = 0; wait < 64; wait++) {
    polled |= (uint64_t)(cyc_polling_deadline(&polling, 1) != 0) << wait;
    cyc_polling_note_wait(&polling, brief >> wait & 1 ? 0 : CYC_BRIEF_WAIT_NS);
  }
  return polled;
}
