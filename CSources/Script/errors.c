// The messages of the errors that Redis does not have.
//
// A script's reply is part of the replicated state, so a message may change only with a new cluster
// version. Those of version 1 must never change.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

static const char *const messages[] = {
  [TOO_MANY_STEPS] = "ERR the script exceeded its step limit; do less work per call.",
  [TOO_MUCH_MEMORY] = "ERR the script exceeded its memory limit; process less data per call.",
  [ERROR_NOT_A_STRING] = "ERR the script raised an error that is not a string.",
  [PRECOMPILED] = "precompiled chunks are not accepted",
};

static const char *const version1_messages[] = {
  [TOO_MANY_STEPS] = "ERR the script takes more steps than a script may",
  [TOO_MUCH_MEMORY] = "ERR the script takes more memory than a script may",
  [ERROR_NOT_A_STRING] = "ERR the script's error is no text",
  [PRECOMPILED] = "compiled code is not taken",
};

const char *cyc_script_message(const run_state *run, cyc_script_error error) {
  bool is_old = run->script && run->script->version < GATE_REWORDED_ERRORS;
  return (is_old ? version1_messages : messages)[error];
}

#endif
