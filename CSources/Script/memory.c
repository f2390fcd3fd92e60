// The memory of scripts: an arena with a reusable Lua state.
//
// Creating a Lua state and its libraries takes ten times as long as a short script. So it is done
// once per arena and saved as an image, which is copied back before each run:
//
//   arena   [ state, libraries | image: a copy of them | allocations of a run ...... | free ]
//
// Small blocks come from the arena, with a free list per size class. Large ones come from malloc
// and are kept on a list, because a run may end anywhere without freeing anything.
//
// Addresses must not affect any result, but Lua orders table keys that are tables or functions by
// the low 32 bits of their addresses. Every arena therefore starts at a multiple of 4 GiB. A run
// that fills the arena goes on in extensions, which start at such multiples too, as long as all
// together are smaller than its memory limit. Otherwise it ends as out of memory.

#ifdef CYCLADES_SCRIPTS

#include "arena.h"

#include <assert.h>
#include <locale.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

static const size_t room = ARENA_BYTES - offsetof(arena, bytes);

// ------------------------------------------------------------------------------------- blocks

static size_t units_of(size_t size) { return (size + UNIT - 1) / UNIT; }

// Rounded up to whole units, because a block may grow in place within its last unit.
static void *take_large(arena *a, size_t units) {
  large_block *block = malloc(sizeof *block + units * UNIT);
  assert(block);  // a replica that continued without it would diverge
  *block = (large_block){a->large.next, &a->large, units * UNIT, false};
  block->next->previous = a->large.next = block;
  return block + 1;
}

// Avoids a copy, and the memory for both blocks.
static void *resize_large(arena *a, void *old, size_t units) {
  large_block *block = (large_block *)old - 1;
  const size_t size = units * UNIT;
  if (block->is_saved) {
    return memcpy(take_large(a, units), old, size < block->size ? size : block->size);
  }
  block = realloc(block, sizeof *block + size);
  assert(block);
  block->size = size;
  block->next->previous = block->previous->next = block;
  return block + 1;
}

static bool is_large(const arena *a, const void *block) {
  if ((uintptr_t)block - (uintptr_t)a->bytes < room) return false;
  for (size_t i = 0; i < a->extension_count; i++) {
    if ((uintptr_t)block - (uintptr_t)a->extensions[i] < room) return false;
  }
  return true;
}

static arena *reserve(void);

static bool extend(arena *a) {
  size_t limit = a->run.script ? a->run.script->memory_max : 0;
  if (a->extension_count == EXTENSIONS || (a->extension_count + 1) * ARENA_BYTES >= limit) {
    return false;
  }
  a->mark.base = a->extensions[a->extension_count++] = (uint8_t *)reserve();
  a->mark.used = 0;
  return true;
}

// NULL if a small block does not fit into the arena.
static void *take(arena *a, size_t size) {
  size_t units = units_of(size);
  if (units <= CLASSES && a->mark.vacant[units]) {
    free_block *block = a->mark.vacant[units];
    a->mark.vacant[units] = block->next;
    return block;
  }
  if (units > CLASSES && a->image) return take_large(a, units);
  if (units * UNIT > room - a->mark.used && !extend(a)) return NULL;
  void *block = a->mark.base + a->mark.used;
  a->mark.used += units * UNIT;
  return block;
}

static void release(arena *a, void *old, size_t size) {
  if (is_large(a, old)) {
    large_block *block = (large_block *)old - 1;
    if (block->is_saved) return;
    block->next->previous = block->previous;
    block->previous->next = block->next;
    free(block);
  } else if (units_of(size) <= CLASSES) {
    free_block *block = old;
    block->next = a->mark.vacant[units_of(size)];
    a->mark.vacant[units_of(size)] = block;
  }
}

// Lua's allocator. The budget is charged the sizes that Lua asks for.
static void *allocate(void *context, void *old, size_t old_size, size_t size) {
  arena *a = context;
  run_state *run = &a->run;
  if (size > old_size) {
    if (size - old_size > run->memory) {
      run->spent = cyc_script_message(run, TOO_MUCH_MEMORY);
      return NULL;
    }
    // Small blocks cost more per byte, because the collector has to visit each.
    uint64_t steps = units_of(size) <= CLASSES ? size / UNIT + run->prices->small_block
                                               : size / run->prices->block_bytes;
    run->steps -= steps < run->steps ? steps : run->steps;
    if (size >= CYC_SCRIPT_LONG_STACK && old && old == run->state->stack) {
      cyc_script_watch_closely(run->state);
    }
  }
  bool fits = old && size > 0 && units_of(size) == units_of(old_size);
  if (!fits && old && units_of(size) > CLASSES && is_large(a, old)) {
    run->memory += old_size - size;
    return resize_large(a, old, units_of(size));
  }
  void *block = fits ? old : size > 0 ? take(a, size) : NULL;
  if (!block && size > old_size) {
    run->spent = cyc_script_message(run, TOO_MUCH_MEMORY);
    return NULL;
  }
  run->memory += old_size - size;
  // Lua relies on shrinking never failing.
  if (fits || (!block && size > 0)) return old;
  if (old && size > 0) memcpy(block, old, size < old_size ? size : old_size);
  if (old) release(a, old, old_size);
  return block;
}

// ------------------------------------------------------------------------------------- arenas

_Thread_local run_state *cyc_script_running;
// The thread's locale, put back at the end of a run.
static _Thread_local locale_t outer_locale;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
// Those for cluster version 3 have another image.
static arena *idle[2];

static const int private = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;

// Maps zeroed address space for an arena, at a multiple of 4 GiB. It asks for that address
// directly: carving it from a larger mapping could exceed a limit on the process' address space.
static arena *reserve(void) {
  const uintptr_t step = (uintptr_t)1 << 32;
  const int access = PROT_READ | PROT_WRITE;
  uint8_t *found = mmap(NULL, ARENA_BYTES, access, private, -1, 0);
  assert(found != MAP_FAILED);
  for (uintptr_t at = (uintptr_t)found & ~(step - 1); (uintptr_t)found % step != 0; at -= step) {
    munmap(found, ARENA_BYTES);
    found = mmap((void *)at, ARENA_BYTES, access, private, -1, 0);
    assert(found != MAP_FAILED && at > 0);
  }
  return (arena *)found;
}

// LeakSanitizer does not scan mapped memory. This is null unless it is linked in.
__attribute__((weak)) void __lsan_register_root_region(const void *start, size_t size);

static arena *make(bool is_extended) {
  const char *fault = cyc_script_check_runtime();
  assert(!fault);
  arena *a = reserve();
  a->large.next = a->large.previous = &a->large;
  a->mark.base = a->bytes;
  a->run =
    (run_state){.prices = cyc_script_prices_of(1), .steps = UINT64_MAX, .memory = LIBRARY_BYTES};
  a->run.state = lua_newstate(allocate, a);
  assert(a->run.state);
  int code = lua_cpcall(a->run.state, cyc_script_open_library, NULL);
  if (code == 0 && is_extended) code = lua_cpcall(a->run.state, cyc_script_extend_library, NULL);
  assert(code == 0 && a->large.next == &a->large);
  a->image = a->bytes + a->mark.used;
  memcpy(a->image, a->bytes, a->mark.used);
  a->mark.used *= 2;
  if (__lsan_register_root_region) __lsan_register_root_region(a, HEAD_BYTES);
  a->pristine = malloc(sizeof *a->pristine);
  assert(a->pristine);
  *a->pristine = a->mark;
  return a;
}

lua_State *cyc_script_begin(run_state run) {
  const bool is_extended = run.script->version >= GATE_HIGHER_LIMITS;
  pthread_mutex_lock(&lock);
  arena *a = idle[is_extended];
  if (a) idle[is_extended] = a->next;
  pthread_mutex_unlock(&lock);
  // Lua parses, prints and compares by the locale, which a program that embeds the store may have
  // set. The C library hands out the "C" locale without allocating.
  outer_locale = uselocale(newlocale(LC_ALL_MASK, "C", NULL));
  if (!a) a = make(is_extended);
  run.state = a->run.state;
  run.prices = cyc_script_prices_of(run.script->version);
  a->run = run;
  a->run.is_loaded = run.uses_images && cyc_script_restore_image(a);
  if (!a->run.is_loaded) {
    memcpy(a->bytes, a->image, (size_t)(a->image - a->bytes));
    a->mark = *a->pristine;
  }
  cyc_script_running = &a->run;
  return run.state;
}

void cyc_script_end(lua_State *L) {
  arena *a = (arena *)run_of(L);
  cyc_script_running = NULL;
  freelocale(uselocale(outer_locale));
  while (a->large.next != &a->large) release(a, a->large.next + 1, 0);
  free(a->run.answer.bytes);
  free(a->run.stop_error);
  if (a->mark.used > KEPT_BYTES || a->extension_count > 0) {
    int code = madvise((uint8_t *)a + KEPT_BYTES, ARENA_BYTES - KEPT_BYTES, MADV_DONTNEED);
    assert(code == 0);
  }
  while (a->extension_count > 0) munmap(a->extensions[--a->extension_count], ARENA_BYTES);
  const bool is_extended = a->run.script->version >= GATE_HIGHER_LIMITS;
  pthread_mutex_lock(&lock);
  a->next = idle[is_extended];
  idle[is_extended] = a;
  pthread_mutex_unlock(&lock);
}

#endif
