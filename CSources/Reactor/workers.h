#pragma once

// A thread pool that runs file operations for drivers without asynchronous file I/O.

#include "internal.h"

typedef struct cyc_workers cyc_workers;

/// `bell` is an eventfd, signalled when operations complete. Threads start on demand.
cyc_workers *cyc_workers_create(int bell);

/// Joins the threads. Every operation must have been collected.
void cyc_workers_destroy(cyc_workers *workers);

/// The pool owns the operation until it is collected.
void cyc_workers_submit(cyc_workers *workers, cyc_file_operation *operation);

/// Returns the completed operations in completion order, linked by `next`.
cyc_file_operation *cyc_workers_collect(cyc_workers *workers);
