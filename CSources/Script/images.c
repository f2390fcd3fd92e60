// Images of loaded scripts.
//
// Compiling a short script, or loading the bytecode of a long one, takes longer than most runs. So
// an arena saves its memory as it is right after that, and later runs of the script begin from the
// copy. They get the same objects at the same addresses and are charged the same steps and memory,
// so replicas agree whichever of them has an image.

#ifdef CYCLADES_SCRIPTS

#include "arena.h"

#include <assert.h>
#include <stdlib.h>
#include <xxhash.h>

enum {
  SLOTS = 128,
  IMAGE_BYTES_MAX = 512 << 10,
  // Loading such a source never needs that much memory, so it fails in no run that uses an image.
  SOURCE_BYTES_MAX = 256 << 10,
  MEMORY_MIN = 64 << 20,
  CACHE_LINE = 64,
};

typedef struct image {
  uint64_t key;
  size_t source_length;
  // What loading has cost.
  uint64_t steps;
  size_t memory;
  bool is_watched_closely;
  arena_mark mark;
  large_block *large;
  uint8_t bytes[];  // the source, padding, then the memory
} image;

typedef struct image_slot {
  image *saved;
  uint64_t last_key;  // of the last run. Many scripts run only once, and are not worth saving.
} image_slot;

// All that loading depends on. The source is compared too, so the other parts must be exact.
static uint64_t key_of(const cyc_script *script) {
  const uint64_t form = script->version << 2 | (script->function.length > 0) << 1
                        | (script->bytecode.length > 0);
  return XXH3_64bits(script->source.start, script->source.length) + form;
}

static bool is_eligible(const cyc_script *script) {
  return script->source.length > 0 && script->source.length <= SOURCE_BYTES_MAX
         && script->memory_max >= MEMORY_MIN;
}

static uint8_t *copy_part(uint8_t *saved, void *live, size_t size, bool is_saving) {
  memcpy(is_saving ? saved : live, is_saving ? live : saved, size);
  return saved + size;
}

// Copies the libraries, the run's small blocks, and its large ones.
static void copy(arena *a, image *saved, bool is_saving) {
  const size_t libraries = (size_t)(a->image - a->bytes);
  uint8_t *at = saved->bytes + saved->source_length;
  // A copy is faster if both sides have the same offset in their cache lines.
  at += ((uintptr_t)a->bytes - (uintptr_t)at) % CACHE_LINE;
  at = copy_part(at, a->bytes, libraries, is_saving);
  at = copy_part(at, a->image + libraries, saved->mark.used - 2 * libraries, is_saving);
  for (large_block *block = saved->large; block; block = block->next) {
    at = copy_part(at, block + 1, block->size, is_saving);
  }
}

bool cyc_script_restore_image(arena *a) {
  const cyc_script *script = a->run.script;
  if (!a->images || !is_eligible(script)) return false;
  const uint64_t key = key_of(script);
  image *saved = a->images[key % SLOTS].saved;
  if (!saved || saved->key != key || saved->steps >= a->run.steps
      || saved->source_length != script->source.length
      || memcmp(saved->bytes, script->source.start, saved->source_length) != 0) {
    return false;
  }
  a->images[key % SLOTS].last_key = key;
  copy(a, saved, false);
  a->mark = saved->mark;
  a->run.steps -= saved->steps;
  a->run.memory -= saved->memory;
  a->run.is_watched_closely = saved->is_watched_closely;
  return true;
}

static void discard(image *saved) {
  while (saved && saved->large) {
    large_block *block = saved->large;
    saved->large = block->next;
    free(block);
  }
  free(saved);
}

void cyc_script_save_image(lua_State *L) {
  arena *a = (arena *)run_of(L);
  const cyc_script *script = a->run.script;
  if (!is_eligible(script) || a->run.steps == 0 || a->run.spent || a->extension_count > 0) return;
  if (!a->images && !(a->images = calloc(SLOTS, sizeof *a->images))) return;
  const uint64_t key = key_of(script);
  image_slot *slot = &a->images[key % SLOTS];
  const bool is_repeated = slot->last_key == key;
  slot->last_key = key;
  size_t size = script->source.length + a->mark.used - (size_t)(a->image - a->bytes);
  for (large_block *b = a->large.next; b != &a->large; b = b->next) size += b->size;
  if (!is_repeated || size > IMAGE_BYTES_MAX) return;
  image *saved = malloc(sizeof *saved + CACHE_LINE + size);
  if (!saved) return;
  *saved = (image){
    .key = key, .source_length = script->source.length, .steps = script->steps_max - a->run.steps,
    .memory = script->memory_max - a->run.memory, .is_watched_closely = a->run.is_watched_closely,
    .mark = a->mark};
  while (a->large.next != &a->large) {
    large_block *block = a->large.next;
    a->large.next = block->next;
    *block = (large_block){.next = saved->large, .size = block->size, .is_saved = true};
    saved->large = block;
  }
  a->large.previous = &a->large;
  memcpy(saved->bytes, script->source.start, saved->source_length);
  copy(a, saved, true);
  discard(slot->saved);
  slot->saved = saved;
}

#endif
