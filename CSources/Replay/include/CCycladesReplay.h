// Runs a function of this program in another process, which has its own hash seed and addresses.
//
// The process is this executable under another name. It calls cyc_replay_main and exits before
// main begins, so nothing else of the program or of its test runner runs again.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// Whether this library is part of the executable. A process that loads it later would run main.
bool cyc_replay_is_available(void);

// Runs cyc_replay_main in a new process and waits for it. Returns 0, or the errno of a failure to
// start it.
int cyc_replay_run(const char *_Nonnull input, const char *_Nonnull output);

// A number by which such a process finds a Swift type that has no public name. 0 unless it is a
// struct or an enum of the executable, without generic parameters.
int64_t cyc_replay_type_offset(const void *_Nonnull metadata);

// The metadata of that type.
const void *_Nonnull cyc_replay_type(int64_t offset);
