// Simulated disks: operations on real files, with latency, errors and data loss in a crash.
//
//   write   takes effect, and is visible to reads, when it completes. A durable write then
//           survives crashes; any other is listed in `unsynced` until a sync begun later completes
//   crash   each 4 KiB sector of an in-flight or unsynced write is either kept or lost;
//           a sector that was being written may be destroyed, with whatever else it held;
//           with `loses_sectors`, so may one sector of the last durable write
//
// An unsynced write saves the previous contents for a crash to restore; an overlapping durable
// write updates that copy too. A crash patches the files before they are read again, so recovery
// sees what a power failure would leave.

#include "world.h"

#include <sys/stat.h>
#include <sys/uio.h>

static bool is_write(const cyc_file_operation *operation) {
  return operation->kind == CYC_FILE_WRITE;
}

static void schedule(cyc_world *w, uint32_t host, cyc_file_operation *operation) {
  uint64_t after = world_delay(w, w->options.disk_ns, w->options.disk_spread_ns);
  world_schedule(w, (world_event){.at = w->now + after,
                                  .kind = WORLD_FILE,
                                  .host = host,
                                  .operation = operation});
}

// A sync covers the writes completed before it began. Its `offset` holds that sequence number.
void world_start_file(cyc_world *w, uint32_t host, cyc_file_operation *operation) {
  if (operation->kind == CYC_FILE_SYNC) operation->offset = (int64_t)w->numbers;
  w->statistics.disk_operations++;
  schedule(w, host, operation);
}

// ------------------------------------------------------------------------------------ unsynced

static uint64_t length_of(const cyc_file_operation *operation) {
  uint64_t length = 0;
  for (uint32_t i = 0; i < operation->vector_count; i++) length += operation->vectors[i].iov_len;
  return length;
}

static void remember(cyc_world *w, uint32_t host, const cyc_file_operation *operation) {
  unsynced *u = calloc(1, sizeof *u);
  if (!u) abort();
  *u = (unsynced){.next = w->unsynced,
                  .host = host,
                  .fd = operation->fd,
                  .copy = dup(operation->fd),
                  .number = w->numbers++,
                  .offset = operation->offset + (int64_t)operation->done,
                  .length = length_of(operation)};
  u->before = calloc(1, u->length);
  if (!u->before || u->copy < 0) abort();
  // Bytes past EOF count as zeros.
  if (pread(u->copy, u->before, u->length, u->offset) < 0) memset(u->before, 0, u->length);
  w->unsynced = u;
}

static bool is_same_file(int a, int b) {
  struct stat one, other;
  if (fstat(a, &one) != 0 || fstat(b, &other) != 0) return false;
  return one.st_dev == other.st_dev && one.st_ino == other.st_ino;
}

// Updates the saved contents under a durable write, so that a crash cannot undo it.
static void supersede(cyc_world *w, const cyc_file_operation *operation, int64_t length) {
  int64_t start = operation->offset + (int64_t)operation->done;
  for (unsynced *u = w->unsynced; u; u = u->next) {
    int64_t from = start > u->offset ? start : u->offset, to = u->offset + (int64_t)u->length;
    if (to > start + length) to = start + length;
    if (from >= to || !is_same_file(u->copy, operation->fd)) continue;
    uint8_t *before = u->before + (from - u->offset);
    if (pread(u->copy, before, (size_t)(to - from), from) != to - from) abort();
  }
}

static void forget(unsynced *u) {
  close(u->copy);
  free(u->before);
  free(u);
}

static void settle(cyc_world *w, uint32_t host, const cyc_file_operation *sync) {
  unsynced **link = &w->unsynced;
  while (*link) {
    unsynced *u = *link;
    if (u->host == host && u->fd == sync->fd && (int64_t)u->number < sync->offset) {
      *link = u->next;
      forget(u);
    } else {
      link = &u->next;
    }
  }
}

static void forget_durable(world_host *h) {
  if (h->last_durable.length > 0) close(h->last_durable.copy);
  h->last_durable.length = 0;
}

void world_free_disks(cyc_world *w) {
  for (uint32_t i = 0; w->hosts && i < w->options.hosts; i++) forget_durable(&w->hosts[i]);
  while (w->unsynced) {
    unsynced *u = w->unsynced;
    w->unsynced = u->next;
    forget(u);
  }
}

// ------------------------------------------------------------------------------------ execution

static void note_durable(world_host *h, const cyc_file_operation *operation, int length) {
  forget_durable(h);
  h->last_durable = (durable_write){.copy = dup(operation->fd),
                                    .offset = operation->offset + (int64_t)operation->done,
                                    .length = (uint64_t)length};
  if (h->last_durable.copy < 0) abort();
}

static int transfer(const cyc_file_operation *operation) {
  off_t at = operation->offset + (off_t)operation->done;
  int count = (int)operation->vector_count;
  ssize_t result = is_write(operation) ? pwritev(operation->fd, operation->vectors, count, at)
                                       : preadv(operation->fd, operation->vectors, count, at);
  return result < 0 ? -errno : (int)result;
}

static int carry_out(cyc_world *w, uint32_t host, cyc_file_operation *operation) {
  cyc_disk_state disk = w->hosts[host].disk;
  bool is_read = operation->kind == CYC_FILE_READ;
  if (disk == CYC_DISK_FAILING && !is_read) return -EIO;
  if (disk == CYC_DISK_FULL && is_write(operation)) return -ENOSPC;
  if (operation->kind == CYC_FILE_SYNC) {
    settle(w, host, operation);
    return 0;
  }
  bool survives = operation->durable && !w->options.disks_lie;
  if (is_write(operation) && !survives) remember(w, host, operation);
  int result = transfer(operation);
  if (is_write(operation) && survives && result > 0) {
    supersede(w, operation, result);
    if (w->options.loses_sectors) note_durable(&w->hosts[host], operation, result);
  }
  return result;
}

void world_on_file(cyc_world *w, const world_event *event) {
  world_host *h = &w->hosts[event->host];
  cyc_file_operation *operation = event->operation;
  if (!operation) return;  // cancelled meanwhile
  if (h->is_gone) {
    operation->result = -ECANCELED;
  } else if (h->disk == CYC_DISK_STALLED) {
    operation->next = h->stalled;
    h->stalled = operation;
    return;
  } else {
    operation->result = carry_out(w, event->host, operation);
  }
  world_note(w, 200, (uint64_t)operation->result, operation->kind);
  world_driver_done(h->driver, operation);
}

void world_wake_disk(cyc_world *w, uint32_t host) {
  cyc_file_operation *operation = w->hosts[host].stalled;
  w->hosts[host].stalled = NULL;
  while (operation) {
    cyc_file_operation *next = operation->next;
    schedule(w, host, operation);
    operation = next;
  }
}

// -------------------------------------------------------------------------------------- crashing

static void write_sector(int fd, const uint8_t *bytes, size_t length, off_t at) {
  ssize_t written = pwrite(fd, bytes, length, at);
  if (written != (ssize_t)length) abort();  // the file system under the simulation is full
}

// How many of `rest` bytes at `offset` of a file lie in the same sector.
static uint64_t within_sector(off_t offset, uint64_t rest) {
  uint64_t room = CYC_WORLD_SECTOR - (uint64_t)offset % CYC_WORLD_SECTOR;
  return rest < room ? rest : room;
}

// An unreadable sector reads as zeros in the node.
static void destroy_sector(cyc_world *w, int fd, off_t offset) {
  static const uint8_t zeros[CYC_WORLD_SECTOR];
  w->statistics.lost_sectors++;
  write_sector(fd, zeros, sizeof zeros, offset - offset % CYC_WORLD_SECTOR);
}

// Tears an in-flight write: any subset of its sectors may have reached the disk.
static void tear(cyc_world *w, const cyc_file_operation *operation) {
  uint64_t length = length_of(operation);
  uint8_t *bytes = malloc(length);
  if (!bytes) abort();
  uint64_t done = 0;
  for (uint32_t i = 0; i < operation->vector_count; i++) {
    memcpy(bytes + done, operation->vectors[i].iov_base, operation->vectors[i].iov_len);
    done += operation->vectors[i].iov_len;
  }
  uint64_t odds = world_below(w, 3);  // nothing, some, everything
  w->statistics.torn_writes++;
  off_t start = operation->offset + (off_t)operation->done;
  for (uint64_t at = 0, part; at < length; at += part) {
    part = within_sector(start + (off_t)at, length - at);
    if (odds == 2 || (odds == 1 && world_below(w, 2) == 0)) {
      write_sector(operation->fd, bytes + at, part, start + (off_t)at);
    } else if (odds == 1 && world_below(w, 2) == 0) {
      destroy_sector(w, operation->fd, start + (off_t)at);
    }
  }
  free(bytes);
}

static void lose(cyc_world *w, const unsynced *u) {
  for (uint64_t at = 0, part; at < u->length; at += part) {
    part = within_sector(u->offset + (off_t)at, u->length - at);
    if (world_below(w, 2) == 0) continue;
    w->statistics.lost_sectors++;
    write_sector(u->copy, u->before + at, part, u->offset + (off_t)at);
  }
}

void world_crash_disk(cyc_world *w, uint32_t host) {
  world_wake_disk(w, host);
  for (uint32_t i = 0; i < w->heap_count; i++) {
    const world_event *event = &w->heap[i];
    if (event->kind != WORLD_FILE || event->host != host || !event->operation) continue;
    if (is_write(event->operation)) tear(w, event->operation);
  }
  unsynced **link = &w->unsynced;
  while (*link) {
    unsynced *u = *link;
    if (u->host != host) {
      link = &u->next;
      continue;
    }
    *link = u->next;
    lose(w, u);
    forget(u);
  }
  const durable_write *last = &w->hosts[host].last_durable;
  if (last->length > 0 && world_below(w, 2) == 0) {
    destroy_sector(w, last->copy, last->offset + (off_t)world_below(w, last->length));
  }
  forget_durable(&w->hosts[host]);
}
