#include "CCycladesMethods.h"

#include <elf.h>
#include <link.h>
#include <string.h>

struct span {
  const void *start;
  size_t size;
};

static size_t padded(size_t size) { return (size + 3) & ~(size_t)3; }

static struct span build_id(const char *notes, size_t size) {
  for (size_t offset = 0; offset + sizeof(ElfW(Nhdr)) <= size;) {
    const ElfW(Nhdr) *note = (const void *)(notes + offset);
    const char *name = (const char *)(note + 1);
    offset += sizeof *note + padded(note->n_namesz) + padded(note->n_descsz);
    if (offset <= size && note->n_type == NT_GNU_BUILD_ID && note->n_namesz == 4 &&
        memcmp(name, "GNU", 4) == 0)
      return (struct span){name + 4, note->n_descsz};
  }
  return (struct span){0};
}

// The first object is the program, so this ends the iteration.
static int inspect(struct dl_phdr_info *program, size_t size, void *result) {
  (void)size;
  struct span *found = result;
  for (size_t index = 0; index < program->dlpi_phnum; index++) {
    const ElfW(Phdr) *segment = &program->dlpi_phdr[index];
    const char *start = (const char *)(program->dlpi_addr + segment->p_vaddr);
    if (segment->p_type == PT_NOTE && segment->p_align == 4) {
      struct span id = build_id(start, segment->p_memsz);
      if (id.size == 0) continue;
      *found = id;
      break;
    }
    if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X) && (segment->p_flags & PF_R))
      *found = (struct span){start, segment->p_filesz};
  }
  return 1;
}

const void *cyc_program_identity(size_t *size) {
  struct span found = {"", 0};
  dl_iterate_phdr(inspect, &found);
  *size = found.size;
  return found.start;
}
