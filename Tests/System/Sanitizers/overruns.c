// overruns NAME DISTANCE: writes so far past the last byte that it may write.
#include <stdlib.h>
#include <string.h>

#include "CCycladesBuffer.h"
#include "CCycladesColumns.h"

int main(int count, char **arguments) {
  if (count != 3) return 64;
  const char *name = arguments[1];
  const int distance = atoi(arguments[2]);
  cyc_pool *pool = cyc_pool_create(1 << 30);
  cyc_batch *batch = cyc_batch_create(NULL);
  cyc_block *small = cyc_block_take(pool, 1), *big = cyc_block_take(pool, 1 << 20);
  volatile uint8_t *column = cyc_batch_allocate(batch, 100);
  // An overrun must also show if the next piece is in use.
  cyc_block_take(pool, 1);
  cyc_batch_allocate(batch, 100);

  if (strcmp(name, "small-block") == 0) small->bytes[small->capacity - 1 + distance] = 1;
  if (strcmp(name, "big-block") == 0) big->bytes[big->capacity - 1 + distance] = 1;
  if (strcmp(name, "grown-block") == 0 && cyc_block_grow(big, 3000001, 0)) {
    big->bytes[big->capacity - 1 + distance] = 1;
  }
  if (strcmp(name, "released-block") == 0) {
    if (distance > 0) cyc_block_release(small);
    small->bytes[0] = 1;
  }
  if (strcmp(name, "column") == 0) column[99 + CYC_COLUMN_SLACK + distance] = 1;
  if (strcmp(name, "column-after-reset") == 0) {
    if (distance > 0) cyc_batch_reset(batch);
    column[0] = 1;
  }
  _Exit(0);
}
