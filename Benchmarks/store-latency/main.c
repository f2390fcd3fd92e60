// An open-loop load generator for the Redis protocol.
//
//   store-latency PORT COMMANDS_PER_SECOND COUNT REQUEST [SLOW_MICROSECONDS]
//
// Sends REQUEST at a fixed rate over 50 connections, whether or not earlier ones were answered, and
// prints p50, p99 and p99.9 in microseconds. A latency counts from when its command was due, so a
// stall shows in every command that it delays (no coordinated omission). __rand_int__ in the request
// becomes a number below 100,000. Replies are simple strings, or bulk strings without a newline.
// With SLOW_MICROSECONDS, standard error lists each slower command: when it was due, on the clock of
// `perf record -k CLOCK_MONOTONIC`, and its latency.

#define _GNU_SOURCE
#include <err.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { CONNECTIONS = 50, KEYS = 100000, SECOND = 1000000000 };

typedef struct connection {
  int socket;
  int lines_left;   // of the reply that has begun
  int64_t awaited;  // the number of the oldest command without a reply
} connection;

static int64_t rate, started, *latencies, answered;

static int64_t now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND + time.tv_nsec;
}

static int64_t due(int64_t command) { return started + command * SECOND / rate; }

static int dial(uint16_t port) {
  const struct sockaddr_in address = {
      .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  const int descriptor = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  if (connect(descriptor, (const void *)&address, sizeof address) != 0) err(1, "connect");
  setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return descriptor;
}

static void receive(connection *c, int64_t sent) {
  char bytes[1 << 16];
  const ssize_t count = read(c->socket, bytes, sizeof bytes);
  if (count <= 0) errx(1, "the server closed a connection");
  const int64_t time = now();
  for (ssize_t i = 0; i < count; i++) {
    if (bytes[i] == '-' || c->awaited >= sent) {
      errx(1, "unexpected reply: %.*s", (int)(count - i), bytes + i);
    }
    if (c->lines_left == 0) c->lines_left = bytes[i] == '$' ? 2 : 1;
    if (bytes[i] != '\n' || --c->lines_left > 0) continue;
    latencies[c->awaited] = time - due(c->awaited);
    answered++;
    c->awaited += CONNECTIONS;
  }
}

static int ascending(const void *left, const void *right) {
  const int64_t a = *(const int64_t *)left, b = *(const int64_t *)right;
  return (a > b) - (a < b);
}

int main(int argc, char **argv) {
  const int64_t count = argc == 5 || argc == 6 ? atoll(argv[3]) : 0;
  if (count < 1 || (rate = atoll(argv[2])) < 1) errx(64, "usage: PORT RATE COUNT REQUEST [SLOW]");
  char *request = argv[4], *digits = strstr(request, "__rand_int__");
  const ssize_t length = (ssize_t)strlen(request);
  if (!(latencies = calloc((size_t)count, sizeof *latencies))) err(1, "calloc");
  connection connections[CONNECTIONS];
  struct pollfd poller = {.fd = epoll_create1(0), .events = POLLIN};
  for (int i = 0; i < CONNECTIONS; i++) {
    connections[i] = (connection){.socket = dial((uint16_t)atoi(argv[1])), .awaited = i};
    struct epoll_event event = {EPOLLIN, {.ptr = &connections[i]}};
    if (epoll_ctl(poller.fd, EPOLL_CTL_ADD, connections[i].socket, &event) != 0) err(1, "epoll");
  }
  prctl(PR_SET_TIMERSLACK, 1);
  started = now() + SECOND / 20;
  for (int64_t sent = 0; answered < count;) {
    for (int burst = 0; burst < CONNECTIONS && sent < count && due(sent) <= now(); burst++) {
      for (int i = 11, key = rand() % KEYS; digits && i >= 0; i--, key /= 10) {
        digits[i] = (char)('0' + key % 10);
      }
      const int descriptor = connections[sent++ % CONNECTIONS].socket;
      if (write(descriptor, request, (size_t)length) != length) err(1, "write");
    }
    const int64_t wait = sent < count ? due(sent) - now() : SECOND;
    if (wait > 0) ppoll(&poller, 1, &(struct timespec){wait / SECOND, wait % SECOND}, NULL);
    struct epoll_event events[CONNECTIONS];
    for (int i = epoll_wait(poller.fd, events, CONNECTIONS, 0); i-- > 0;) {
      receive(events[i].data.ptr, sent);
    }
  }
  for (int64_t i = 0; argc == 6 && i < count; i++) {
    if (latencies[i] > atoll(argv[5]) * 1000) {
      fprintf(stderr, "%.6f %.0f\n", due(i) / 1e9, latencies[i] / 1e3);
    }
  }
  qsort(latencies, (size_t)count, sizeof *latencies, ascending);
  printf("%.1f %.1f %.1f\n", latencies[count / 2] / 1e3, latencies[count * 99 / 100] / 1e3,
         latencies[count * 999 / 1000] / 1e3);
}
