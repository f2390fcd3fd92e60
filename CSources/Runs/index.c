// The index and the filter of a run, which stay in memory.

#include "runs.h"

bool cyc_run_index_open(const uint8_t *index, size_t size, uint64_t offset, uint64_t salt,
                        cyc_run_layout *layout) {
  if (size < FOOTER_SIZE) return false;
  if (XXH3_64bits_withSeed(index, size - 8, salt) != load64(index + size - 8)) return false;
  const uint8_t *footer = index + size - FOOTER_SIZE;
  uint64_t blocks = load64(footer), separators = load64(footer + 8), filter = load64(footer + 16);
  if (blocks > size || separators > size || filter > size || filter < FILTER_LINE ||
      (filter & (filter - 1)) != 0 ||
      12 * (blocks + 1) + separators + filter + FOOTER_SIZE != size) {
    return false;
  }
  *layout = (cyc_run_layout){.blocks = blocks,
                             .rows = load64(footer + 24),
                             .separator_offsets = 8 * (blocks + 1),
                             .separators = 12 * (blocks + 1),
                             .filter = 12 * (blocks + 1) + separators,
                             .filter_size = filter};
  const uint8_t *starts = index + layout->separator_offsets;
  for (uint64_t i = 0; i < blocks; i++) {
    if (load64(index + 8 * i) >= load64(index + 8 * i + 8)) return false;
    if (load32(starts + 4 * i) > load32(starts + 4 * i + 4)) return false;
  }
  return load64(index + 8 * blocks) == offset && load32(starts + 4 * blocks) == separators &&
         layout->rows <= offset;
}

uint64_t cyc_run_hash(const uint8_t *key, size_t size) {
  size_t end = size;
  while (end > 0 && key[end - 1] != CYC_RUN_GROUP_END) end--;
  return XXH3_64bits(key, end > 0 ? end : size);
}

bool cyc_run_may_contain(const uint8_t *index, const cyc_run_layout *layout, uint64_t hash) {
  const uint8_t *line = index + layout->filter + filter_line(hash, layout->filter_size);
  for (unsigned probe = 0; probe < FILTER_PROBES; probe++) {
    unsigned bit = filter_bit(hash, probe);
    if (!(line[bit / 8] >> bit % 8 & 1)) return false;
  }
  return true;
}

uint64_t cyc_run_find_block(const uint8_t *index, const cyc_run_layout *layout, const uint8_t *key,
                            size_t size) {
  uint64_t low = 0, high = layout->blocks;
  while (high - low > 1) {
    uint64_t middle = low + (high - low) / 2;
    const uint8_t *entry = index + layout->separator_offsets + 4 * middle;
    uint32_t start = load32(entry), end = load32(entry + 4);
    if (cyc_run_compare(index + layout->separators + start, end - start, key, size) <= 0) {
      low = middle;
    } else {
      high = middle;
    }
  }
  return low;
}

uint64_t cyc_run_block_offset(const uint8_t *index, uint64_t block) {
  return load64(index + 8 * block);
}
