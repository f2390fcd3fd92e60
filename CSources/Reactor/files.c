// File operations: vectored writes, reads and syncs.
//
// An operation owns its slices' references and its iovecs until it completes. After a short
// transfer (a signal, a full quota) the rest is resubmitted, so the caller gets one result: the
// full length or an error. A transfer that makes no progress, such as a read at EOF, completes with
// the count so far. A read allocates one block, which the event passes to the caller.
//
// Where RWF_DSYNC is refused, as on gVisor's volumes, a durable write is a plain write and then an
// fdatasync. It completes after both, and fails if either does.

#include "driver.h"

#include <fcntl.h>

enum { VECTORS_MAX = 1024 };  // IOV_MAX

static void append(cyc_reactor *r, cyc_file_operation *operation) {
  operation->next = NULL;
  if (r->files_last) {
    r->files_last->next = operation;
  } else {
    r->files_first = operation;
  }
  r->files_last = operation;
}

static void release_slices(const cyc_slice *slices, uint32_t count) {
  for (uint32_t i = 0; i < count; i++) cyc_block_release(slices[i].block);
}

static cyc_file_operation *allocate(cyc_reactor *r, uint32_t count, size_t size) {
  cyc_file_operation *spare = r->file_spare;
  if (count != 1 || !spare) return malloc(size);
  r->file_spare = NULL;
  return spare;
}

int cyc_file_write(cyc_reactor *r, int fd, const cyc_slice *slices, uint32_t count,
                   int64_t offset, bool durable, uint64_t user) {
  uint32_t vectors = count < VECTORS_MAX ? count : VECTORS_MAX;
  size_t size = sizeof(cyc_file_operation) + count * sizeof(cyc_slice);
  cyc_file_operation *operation =
      r->shut ? NULL : allocate(r, count, size + vectors * sizeof(struct iovec));
  if (!operation) {
    release_slices(slices, count);
    return r->shut ? -ESHUTDOWN : -ENOMEM;
  }
  *operation = (cyc_file_operation){
      .user = user, .fd = fd, .offset = offset, .count = count,
      .durable = durable && !r->lacks_dsync, .syncs_after = durable && r->lacks_dsync};
  operation->vectors = (struct iovec *)((uint8_t *)operation + size);
  for (uint32_t i = 0; i < count; i++) {
    operation->slices[i] = slices[i];
    operation->total += slices[i].length;
  }
  append(r, operation);
  return 0;
}

int cyc_file_read(cyc_reactor *r, int fd, uint32_t length, int64_t offset, uint64_t user) {
  cyc_block *block = r->shut ? NULL : cyc_block_take(r->pool, length);
  if (!block) return r->shut ? -ESHUTDOWN : -ENOBUFS;
  cyc_slice slice = {block, 0, length};
  int result = cyc_file_write(r, fd, &slice, 1, offset, false, user);
  if (result == 0) r->files_last->kind = CYC_FILE_READ;
  return result;
}

int cyc_file_sync(cyc_reactor *r, int fd, uint64_t user) {
  cyc_file_operation *operation = r->shut ? NULL : calloc(1, sizeof *operation);
  if (!operation) return r->shut ? -ESHUTDOWN : -ENOMEM;
  operation->user = user;
  operation->fd = fd;
  operation->kind = CYC_FILE_SYNC;
  append(r, operation);
  return 0;
}

static void describe_rest(cyc_file_operation *operation) {
  uint32_t count = 0;
  uint32_t skip = operation->skip;
  for (uint32_t i = operation->first; i < operation->count && count < VECTORS_MAX; i++) {
    const cyc_slice *slice = &operation->slices[i];
    uint8_t *bytes = slice->block->bytes + slice->offset + skip;
    operation->vectors[count++] = (struct iovec){bytes, slice->length - skip};
    skip = 0;
  }
  operation->vector_count = count;
}

static bool start(cyc_reactor *r, cyc_file_operation *operation) {
  if (operation->kind == CYC_FILE_SYNC) {
    if (!r->driver->calls->sync(r, operation)) return false;
    r->statistics.file_syncs++;
    return true;
  }
  describe_rest(operation);
  bool is_read = operation->kind == CYC_FILE_READ;
  if (!r->driver->calls->transfer(r, operation)) return false;
  *(is_read ? &r->statistics.file_reads : &r->statistics.file_writes) += 1;
  return true;
}

bool cyc_files_serve(cyc_reactor *r) {
  while (r->files_first) {
    cyc_file_operation *operation = r->files_first;
    cyc_file_operation *next = operation->next;  // once started, it may complete at any time
    if (!start(r, operation)) return false;
    r->files_first = next;
    if (!next) r->files_last = NULL;
  }
  return true;
}

static void advance(cyc_file_operation *operation, uint64_t written) {
  operation->done += written;
  while (written > 0) {
    uint32_t rest = operation->slices[operation->first].length - operation->skip;
    if (written < rest) {
      operation->skip += (uint32_t)written;
      return;
    }
    written -= rest;
    operation->first++;
    operation->skip = 0;
  }
}

static void end(cyc_reactor *r, cyc_file_operation *operation, int64_t result) {
  cyc_event *event = cyc_emit(r, CYC_EVENT_FILE);
  event->user = operation->user;
  event->result = result;
  if (operation->kind == CYC_FILE_READ && result >= 0) {
    event->block = cyc_block_retain(operation->slices[0].block);
    event->length = (uint32_t)result;
  }
  release_slices(operation->slices, operation->count);
  if (operation->count == 1 && !r->file_spare && !r->shut) {
    r->file_spare = operation;
  } else {
    free(operation);
  }
}

// Errors by which a kernel or a seccomp filter rejects a call or its flags. If one has another
// cause, such as misaligned direct I/O, the plain write reports it. Failures of the disk (EIO,
// ENOSPC) are not among them: a failed sync must never be retried.
static bool is_refusal(int result) {
  return result == -EOPNOTSUPP || result == -ENOSYS || result == -EINVAL || result == -EPERM;
}

void cyc_file_on_done(cyc_reactor *r, cyc_file_operation *operation, int result) {
  if (result == -EINTR || result == -EAGAIN) {
    append(r, operation);
  } else if (operation->durable && is_refusal(result)) {
    operation->durable = false;
    operation->syncs_after = true;
    append(r, operation);
  } else if (result < 0) {
    end(r, operation, result);
  } else if (operation->kind == CYC_FILE_SYNC) {
    if (operation->syncs_after) r->lacks_dsync = true;
    end(r, operation, (int64_t)operation->done);
  } else {
    if (operation->kind == CYC_FILE_WRITE) r->statistics.file_bytes += (uint64_t)result;
    advance(operation, (uint64_t)result);
    if (operation->done < operation->total && result > 0) {
      append(r, operation);
    } else if (operation->syncs_after) {
      operation->kind = CYC_FILE_SYNC;
      append(r, operation);
    } else {
      end(r, operation, (int64_t)operation->done);
    }
  }
}

int cyc_file_allocate(int fd, int64_t offset, int64_t length) {
  while (fallocate(fd, FALLOC_FL_KEEP_SIZE, offset, length) != 0) {
    if (errno != EINTR) return errno;
  }
  return 0;
}

// Frees unsubmitted operations at shutdown.
void cyc_files_discard(cyc_reactor *r) {
  while (r->files_first) {
    cyc_file_operation *operation = r->files_first;
    r->files_first = operation->next;
    release_slices(operation->slices, operation->count);
    free(operation);
  }
  r->files_last = NULL;
  free(r->file_spare);
  r->file_spare = NULL;
}
