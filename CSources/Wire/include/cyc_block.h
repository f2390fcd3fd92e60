#pragma once

// What makes up for damage in a file that is written once, from beginning to end: a snapshot.
//
//   |  content, zeros  |  parity  |  checksums, 8 B each  | length | checksum |
//    length B            N x 4 KiB   of the content's blocks  8 B      8 B: of checksums and length
//
// The content counts as blocks of 4 KiB, and every 512 blocks, 2 MiB, have a parity of their own,
// of two blocks: the exclusive or of the even ones, and that of the odd ones. So of each 2 MiB any
// block may rot, and any two neighbours; their checksums say which did. Content of up to 8 KiB
// simply stands there twice.
//
// The content is padded to whole blocks, so that it shares no physical sector with what restores
// it. Earlier versions left the padding out of `length`, and padded content and parity to 512 B.

#include <stddef.h>
#include <stdint.h>

enum {
  CYC_BLOCK_SIZE = 4096,
  CYC_BLOCK_STRETCH = 512, // blocks that share a parity
  CYC_BLOCK_COLUMNS = 2,
};

/// The checksum of block `number` of a file, of up to CYC_BLOCK_SIZE bytes.
uint64_t cyc_block_checksum(const void *block, size_t size, uint64_t number);

/// Adds a block to a parity, or takes it out again.
void cyc_block_add(void *parity, const void *block, size_t size);
