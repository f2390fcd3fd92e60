// File operations on threads: epoll does not support regular files, and a sync on the reactor's
// thread would stall every connection.
//
//   reactor    submit --> [ queue ] --> worker: pwritev2(RWF_DSYNC) or fdatasync
//              collect <-- [ done ] <-- ... signals `bell` when the list becomes non-empty
//
// The calls and flags match the io_uring driver's, so completions give the same guarantees. A
// thread starts when work is queued and none is idle: a reactor without file I/O has none, a log
// alone has one, and a large snapshot does not delay the log's sync. As with io_uring, operations
// may complete out of order.
//
// Locking is negligible: each operation's system call takes a thousand times as long. The reactor's
// only other lock guards shared certificates, see tls.c.

#include "workers.h"

#include <pthread.h>
#include <signal.h>

enum { THREADS_MAX = 4 };

typedef struct queue {
  cyc_file_operation *first, *last;
} queue;

struct cyc_workers {
  pthread_mutex_t lock;
  pthread_cond_t work;
  queue waiting, done;
  int bell;
  uint32_t thread_count, idle_count, waiting_count;
  bool ending;
  pthread_t threads[THREADS_MAX];
};

static void append(queue *q, cyc_file_operation *operation) {
  operation->next = NULL;
  if (q->last) {
    q->last->next = operation;
  } else {
    q->first = operation;
  }
  q->last = operation;
}

static cyc_file_operation *take(queue *q) {
  cyc_file_operation *operation = q->first;
  q->first = operation->next;
  if (!q->first) q->last = NULL;
  return operation;
}

static int carry_out(const cyc_file_operation *operation) {
  const struct iovec *vectors = operation->vectors;
  int count = (int)operation->vector_count;
  off_t offset = operation->offset + (off_t)operation->done;
  ssize_t result = 0;
  switch (operation->kind) {
    case CYC_FILE_WRITE:
      result = operation->durable ? pwritev2(operation->fd, vectors, count, offset, RWF_DSYNC)
                                  : pwritev(operation->fd, vectors, count, offset);
      break;
    case CYC_FILE_READ:
      result = preadv(operation->fd, vectors, count, offset);
      break;
    case CYC_FILE_SYNC:
      result = fdatasync(operation->fd);
      break;
  }
  return result < 0 ? -errno : (int)result;
}

static void *run(void *argument) {
  cyc_workers *w = argument;
  cyc_thread_name("cyc-files");
  pthread_mutex_lock(&w->lock);
  for (;;) {
    while (!w->waiting.first && !w->ending) {
      w->idle_count++;
      pthread_cond_wait(&w->work, &w->lock);
      w->idle_count--;
    }
    if (!w->waiting.first) break;
    cyc_file_operation *operation = take(&w->waiting);
    w->waiting_count--;
    pthread_mutex_unlock(&w->lock);
    int result = carry_out(operation);
    pthread_mutex_lock(&w->lock);
    operation->result = result;
    bool is_first = !w->done.first;
    append(&w->done, operation);
    if (is_first) cyc_waker_wake(w->bell);
  }
  pthread_mutex_unlock(&w->lock);
  return NULL;
}

cyc_workers *cyc_workers_create(int bell) {
  cyc_workers *w = calloc(1, sizeof *w);
  if (!w) return NULL;
  pthread_mutex_init(&w->lock, NULL);
  pthread_cond_init(&w->work, NULL);
  w->bell = bell;
  return w;
}

void cyc_workers_destroy(cyc_workers *w) {
  pthread_mutex_lock(&w->lock);
  assert(!w->waiting.first && !w->done.first);
  w->ending = true;
  pthread_cond_broadcast(&w->work);
  pthread_mutex_unlock(&w->lock);
  for (uint32_t i = 0; i < w->thread_count; i++) pthread_join(w->threads[i], NULL);
  pthread_mutex_destroy(&w->lock);
  pthread_cond_destroy(&w->work);
  free(w);
}

// Workers block all signals, so that the application's own threads handle them.
static void start_thread(cyc_workers *w) {
  sigset_t all, usual;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &usual);
  if (pthread_create(&w->threads[w->thread_count], NULL, run, w) == 0) w->thread_count++;
  pthread_sigmask(SIG_SETMASK, &usual, NULL);
}

void cyc_workers_submit(cyc_workers *w, cyc_file_operation *operation) {
  pthread_mutex_lock(&w->lock);
  if (w->waiting_count >= w->idle_count && w->thread_count < THREADS_MAX) start_thread(w);
  if (w->thread_count > 0) {
    append(&w->waiting, operation);
    w->waiting_count++;
    pthread_cond_signal(&w->work);
  } else {
    // No thread could be started: run the operation inline.
    operation->result = carry_out(operation);
    append(&w->done, operation);
    cyc_waker_wake(w->bell);
  }
  pthread_mutex_unlock(&w->lock);
}

cyc_file_operation *cyc_workers_collect(cyc_workers *w) {
  pthread_mutex_lock(&w->lock);
  cyc_file_operation *first = w->done.first;
  w->done = (queue){0};
  pthread_mutex_unlock(&w->lock);
  return first;
}
