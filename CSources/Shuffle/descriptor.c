// Open files passed between processes of one machine, after Stevens (UNIX Network Programming),
// "Passing Descriptors": who opens a file lends its right to read it, and who gets it needs none.
//
//   reader   connect ── request ──────────────┐          ┌── the open file, or the end
//   owner    listen ── accept ── take (request) ── give (file) or close
//
// The socket's name is a number in the abstract namespace: it leaves no file behind, and is found
// in the same network namespace alone.
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "CCycladesShuffle.h"

static socklen_t name_socket(uint64_t name, struct sockaddr_un *address) {
  memset(address, 0, sizeof *address);
  address->sun_family = AF_UNIX;
  // The first byte stays 0, which makes the name an abstract one.
  int length = snprintf(
    address->sun_path + 1, sizeof address->sun_path - 1, "cyclades-%016" PRIx64, name);
  return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
}

// The kernel restarts no call on a socket with a time limit, and the end of an io_uring that the
// thread has used interrupts it as a signal does. So those calls are retried.
static int limit_time(int connection, int milliseconds) {
  struct timeval limit = {
    .tv_sec = milliseconds / 1000, .tv_usec = milliseconds % 1000 * 1000};
  return setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit)
    || setsockopt(connection, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

static int failed(int file) {
  int number = errno;
  if (file >= 0) close(file);
  return number == 0 ? -EIO : -number;
}

int cyc_descriptor_listen(uint64_t name) {
  struct sockaddr_un address;
  socklen_t length = name_socket(name, &address);
  int listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
  if (listener < 0 || bind(listener, (struct sockaddr *)&address, length) != 0
      || listen(listener, 64) != 0)
    return failed(listener);
  return listener;
}

int cyc_descriptor_take(int listener, uint8_t *request, size_t room, size_t *length) {
  int connection;
  do connection = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
  while (connection < 0 && (errno == EINTR || errno == ECONNABORTED));
  if (connection < 0) return failed(connection);
  // One who says nothing must not keep the others waiting.
  ssize_t count = limit_time(connection, 100) == 0
    ? TEMP_FAILURE_RETRY(recv(connection, request, room, 0)) : -1;
  *length = count < 0 ? 0 : (size_t)count;
  return connection;
}

// Room for one descriptor, aligned as its header.
typedef union {
  struct cmsghdr header;
  char bytes[CMSG_SPACE(sizeof(int))];
} descriptor_room;

int cyc_descriptor_give(int connection, int file) {
  char nothing = 0;
  struct iovec data = {.iov_base = &nothing, .iov_len = 1};
  descriptor_room room = {0};
  struct msghdr message = {
    .msg_iov = &data, .msg_iovlen = 1,
    .msg_control = room.bytes, .msg_controllen = sizeof room.bytes};
  struct cmsghdr *header = CMSG_FIRSTHDR(&message);
  header->cmsg_level = SOL_SOCKET;
  header->cmsg_type = SCM_RIGHTS;
  header->cmsg_len = CMSG_LEN(sizeof file);
  memcpy(CMSG_DATA(header), &file, sizeof file);
  return sendmsg(connection, &message, MSG_NOSIGNAL) == 1 ? 0 : -errno;
}

int cyc_descriptor_ask(uint64_t name, const uint8_t *request, size_t length, int milliseconds) {
  struct sockaddr_un address;
  socklen_t address_length = name_socket(name, &address);
  int connection = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
  if (connection < 0 || limit_time(connection, milliseconds) != 0
      || TEMP_FAILURE_RETRY(connect(connection, (struct sockaddr *)&address, address_length)) != 0
      || send(connection, request, length, MSG_NOSIGNAL) != (ssize_t)length)
    return failed(connection);
  char nothing;
  struct iovec data = {.iov_base = &nothing, .iov_len = 1};
  descriptor_room room = {0};
  struct msghdr message = {
    .msg_iov = &data, .msg_iovlen = 1,
    .msg_control = room.bytes, .msg_controllen = sizeof room.bytes};
  ssize_t count = TEMP_FAILURE_RETRY(recvmsg(connection, &message, MSG_CMSG_CLOEXEC));
  struct cmsghdr *header = count == 1 ? CMSG_FIRSTHDR(&message) : NULL;
  int file = count < 0 ? -errno : -EACCES;
  if (header != NULL && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS
      && header->cmsg_len == CMSG_LEN(sizeof file))
    memcpy(&file, CMSG_DATA(header), sizeof file);
  close(connection);
  return file;
}
