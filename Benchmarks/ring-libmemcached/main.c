// The ring's peer: libmemcached's consistent hashing, as its package builds it.
//
//   ring-libmemcached NODES...
//
// Prints, for each size, the nanoseconds from a key of 24 bytes to its server, with the keys and the
// method of bench-ring. It takes the fastest of three hashes, of which XXH3 is the ring's own. A node
// has 100 points here, and 256 in the ring.

#include <err.h>
#include <inttypes.h>
#include <libmemcached/memcached.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <xxhash.h>

enum { KEYS = 1 << 16, KEY_BYTES = 24, PARTS = 16 };
enum { NODES_MAX = MEMCACHED_CONTINUUM_SIZE / MEMCACHED_POINTS_PER_SERVER };

static char keys[KEYS][KEY_BYTES + 1];

static double cpu_nanoseconds(void) {
  struct timespec time;
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return time.tv_sec * 1e9 + time.tv_nsec;
}

static uint32_t xxh3(const char *key, size_t length, void *context) {
  (void)context;
  return (uint32_t)XXH3_64bits(key, length);
}

static void check(memcached_return_t code) {
  if (!memcached_success(code)) errx(1, "%s", memcached_strerror(NULL, code));
}

// Connects to none of its servers.
static memcached_st *ring_of(int nodes, memcached_hash_t hash) {
  memcached_st *ring = memcached_create(NULL);
  if (hash == MEMCACHED_HASH_CUSTOM) {
    hashkit_st *kit = hashkit_create(NULL);
    hashkit_set_custom_function(kit, xxh3, NULL);
    check(memcached_set_hashkit(ring, kit));
    hashkit_free(kit);
  } else {
    check(memcached_behavior_set_key_hash(ring, hash));
  }
  for (int node = 0; node < nodes; node++) {
    char name[32];
    snprintf(name, sizeof name, "node-%d", node);
    check(memcached_server_add(ring, name, MEMCACHED_DEFAULT_PORT));
  }
  check(memcached_behavior_set_distribution(ring, MEMCACHED_DISTRIBUTION_CONSISTENT));
  return ring;
}

static double lookup_nanoseconds(int nodes, memcached_hash_t hash) {
  memcached_st *ring = ring_of(nodes, hash);
  double least = INFINITY;
  for (int part = 0; part < PARTS; part++) {
    uint64_t sum = 0;
    const double start = cpu_nanoseconds();
    for (int i = 0; i < KEYS; i++) sum += memcached_generate_hash(ring, keys[i], KEY_BYTES);
    least = fmin(least, (cpu_nanoseconds() - start) / KEYS);
    const double mean = (double)sum / KEYS / (nodes - 1);
    if (mean < 0.3 || mean > 0.7) errx(1, "the keys are not spread over %d nodes", nodes);
  }
  memcached_free(ring);
  return least;
}

int main(int argc, char **argv) {
  for (uint64_t i = 0; i < KEYS; i++) {
    const uint64_t number = (i * 0x9e3779b97f4a7c15) | 1ull << 63;
    snprintf(keys[i], sizeof keys[i], "session:%016" PRIx64, number);
  }
  const memcached_hash_t hashes[] = {MEMCACHED_HASH_DEFAULT, MEMCACHED_HASH_MURMUR3,
                                     MEMCACHED_HASH_CUSTOM};
  for (int argument = 1; argument < argc; argument++) {
    const int nodes = atoi(argv[argument]);
    if (nodes < 2 || nodes > NODES_MAX) errx(64, "libmemcached takes 2 to %d nodes", NODES_MAX);
    double least = INFINITY;
    for (size_t i = 0; i < sizeof hashes / sizeof *hashes; i++) {
      least = fmin(least, lookup_nanoseconds(nodes, hashes[i]));
    }
    printf("%.2f\n", least);
  }
}
