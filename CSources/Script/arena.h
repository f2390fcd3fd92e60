#ifndef CYCLADES_SCRIPT_ARENA_H
#define CYCLADES_SCRIPT_ARENA_H

// The arena of a run, which memory.c describes.

#include "layout.h"

enum {
  // Address space; pages are only committed as they are used.
  ARENA_BYTES = 256 << 20,
  EXTENSIONS = 8,
  // The place of Lua's first object in an arena. It decides the order of `pairs`, and so how old
  // logs replay.
  HEAD_BYTES = 752,
  // The part that stays resident between runs.
  KEPT_BYTES = 1 << 20,
  // The most that the libraries may take.
  LIBRARY_BYTES = 256 << 10,
  UNIT = 16,
  // The largest arena block, in units: a closure with the most upvalues.
  CLASSES = 33,
};

typedef struct large_block {
  struct large_block *next;
  struct large_block *previous;
  size_t size;
  bool is_saved;  // an image owns it, so it stays at its address
} large_block;

typedef struct free_block {
  struct free_block *next;
} free_block;

// The allocator's state, which is restored together with the image.
typedef struct arena_mark {
  uint8_t *base;  // the arena's bytes, or the last extension
  size_t used;
  free_block *vacant[CLASSES + 1];
} arena_mark;

struct cyc_script_arena {
  union {
    struct {
      run_state run;  // first: Lua has a pointer to it
      struct cyc_script_arena *next;
      arena_mark mark;
      arena_mark *pristine;
      uint8_t *image;  // as long as what is before it
      large_block large;  // the head of a ring
      uint8_t *extensions[EXTENSIONS];
      size_t extension_count;
      struct image_slot *images;
    };
    uint8_t head[HEAD_BYTES];
  };
  _Alignas(UNIT) uint8_t bytes[];
};

_Static_assert(offsetof(arena, bytes) == HEAD_BYTES, "the fields fit into the head");

// Puts the arena into the state after loading its run's script; false if that is not saved.
bool cyc_script_restore_image(arena *a);

#endif
