#pragma once

// Error correction for a file that is written once, sequentially: a snapshot.
//
//   |  content, zeros  |  parity  |  checksums, 8 B each  | length | checksum |
//    length B            N x 4 KiB   of the content's blocks  8 B      8 B: of checksums and length
//
// The content is divided into blocks of 4 KiB. Every 512 blocks, 2 MiB, have two parity blocks: the
// XOR of the even blocks and that of the odd ones. In each 2 MiB, any one block or any two adjacent
// blocks can therefore be restored; the checksums identify them. Content of up to 8 KiB is simply
// stored twice.
//
// The content is padded to whole blocks, so that it shares no physical sector with what restores
// it. Release 0.1.0 left the padding out of `length`, and padded content and parity to 512 B.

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
