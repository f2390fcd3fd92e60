// Crash reports: which record a worker process was mapping when the job's code crashed it.
//
// A Swift trap raises a signal from which the process cannot recover. Before dying, the worker
// sends the record's position to its coordinator on a new connection and waits for that to close.
// The coordinator thus has the report before it sees the worker exit, and the next attempt skips
// the record. After Dean and Ghemawat (OSDI 2004), "Skipping Bad Records".
//
// The state is global because a signal handler has no context. The handler makes only
// async-signal-safe calls, and runs on an alternate stack so that it can report a stack overflow.
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "CCycladesShuffle.h"

static const int fatal[] = {SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV};
#define FATAL (sizeof fatal / sizeof *fatal)

static struct {
  struct sockaddr_storage address;
  socklen_t address_length; // 0: disarmed
  cyc_shuffle_header name;
  uint64_t token, worker;
  const uint8_t *const *record;
  const uint8_t *window;
  uint64_t offset, path_length;
  char path[4096];
} report;
static struct sigaction before[FATAL];
static uint8_t stack[64 << 10];

static uint8_t *put(uint8_t *at, uint64_t word) {
  memcpy(at, &word, sizeof word);
  return at + sizeof word;
}

// Builds the report's frame: token, worker, length-prefixed path, offset, signal.
static size_t compose(uint8_t *frame, uint64_t number) {
  uint8_t *payload = frame + sizeof report.name, *at = payload;
  at = put(at, report.token);
  at = put(at, report.worker);
  at = put(at, report.path_length);
  memcpy(at, report.path, report.path_length);
  at += report.path_length;
  at = put(at, report.offset + (uint64_t)(*report.record - report.window));
  at = put(at, number);
  while ((at - payload) % 8 != 0) *at++ = 0;
  cyc_shuffle_frame_seal(frame, report.name, (size_t)(at - payload));
  return (size_t)(at - frame);
}

static void send_report(int number) {
  static uint8_t frame[sizeof report.name + sizeof report.path + 64];
  int connection = socket(report.address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (connection < 0) return;
  struct timeval limit = {.tv_sec = 1};
  setsockopt(connection, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  const struct sockaddr *address = (struct sockaddr *)&report.address;
  if (TEMP_FAILURE_RETRY(connect(connection, address, report.address_length)) == 0) {
    size_t length = compose(frame, (uint64_t)number);
    uint8_t answer;
    if (send(connection, frame, length, MSG_NOSIGNAL) == (ssize_t)length)
      while (TEMP_FAILURE_RETRY(recv(connection, &answer, 1, 0)) > 0) {}
  }
  close(connection);
}

static void handle(int number, siginfo_t *info, void *context) {
  (void)context;
  for (size_t i = 0; i < FATAL; i++) sigaction(fatal[i], &before[i], NULL);
  if (report.address_length > 0 && report.record != NULL && *report.record != NULL)
    send_report(number);
  // A fault recurs on return and reaches the previous handler; a sent signal must be raised again.
  if (info->si_code <= 0) raise(number);
}

int cyc_crash_report_install(void) {
  stack_t own = {.ss_sp = stack, .ss_size = sizeof stack};
  if (sigaltstack(&own, NULL) != 0) return -errno;
  struct sigaction action = {.sa_sigaction = handle, .sa_flags = SA_SIGINFO | SA_ONSTACK};
  sigemptyset(&action.sa_mask);
  for (size_t i = 0; i < FATAL; i++)
    if (sigaction(fatal[i], &action, &before[i]) != 0) return -errno;
  return 0;
}

int cyc_crash_report_begin(
  const char *host, uint16_t port, cyc_shuffle_header name, uint64_t token, uint64_t worker,
  const uint8_t *const *record) {
  cyc_crash_report_end();
  struct sockaddr_in *four = (struct sockaddr_in *)&report.address;
  struct sockaddr_in6 *six = (struct sockaddr_in6 *)&report.address;
  memset(&report.address, 0, sizeof report.address);
  socklen_t length;
  if (inet_pton(AF_INET, host, &four->sin_addr) == 1) {
    four->sin_family = AF_INET;
    four->sin_port = htons(port);
    length = sizeof *four;
  } else if (inet_pton(AF_INET6, host, &six->sin6_addr) == 1) {
    six->sin6_family = AF_INET6;
    six->sin6_port = htons(port);
    length = sizeof *six;
  } else {
    return -EINVAL;
  }
  report.name = name;
  report.token = token;
  report.worker = worker;
  report.record = record;
  report.address_length = length;
  return 0;
}

void cyc_crash_report_set_window(
  const char *path, size_t path_length, uint64_t offset, const uint8_t *window) {
  report.path_length = path_length < sizeof report.path ? path_length : sizeof report.path;
  memcpy(report.path, path, report.path_length);
  report.offset = offset;
  report.window = window;
}

void cyc_crash_report_end(void) {
  report.address_length = 0;
  report.record = NULL;
}
