// XXH3 for long inputs. On x86-64, a libxxhash that installs xxh_x86dispatch.h has functions that
// use AVX2 or AVX-512 where the processor has them: 73 ns for 4 KiB, against 340 ns inlined.
#pragma once

#define XXH_INLINE_ALL
#include <xxhash.h>

#if defined(__x86_64__) && defined(__linux__) && __has_include(<xxh_x86dispatch.h>)
// With XXH_INLINE_ALL, that header would declare them static.
XXH64_hash_t XXH3_64bits_withSeed_dispatch(const void *, size_t, XXH64_hash_t);
XXH128_hash_t XXH3_128bits_withSeed_dispatch(const void *, size_t, XXH64_hash_t);
#define cyc_xxh3_64_wide XXH3_64bits_withSeed_dispatch
#define cyc_xxh3_128_wide XXH3_128bits_withSeed_dispatch
#else
#define cyc_xxh3_64_wide XXH3_64bits_withSeed
#define cyc_xxh3_128_wide XXH3_128bits_withSeed
#endif
