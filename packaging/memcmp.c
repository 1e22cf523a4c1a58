// memcmp and bcmp for the static Linux binaries. Those of the musl toolchain compare one byte at a time, which is slow
// for the broker's keys, because they have long common prefixes.

#include <stddef.h>
#include <stdint.h>

int memcmp(const void *left, const void *right, size_t length) {
  const unsigned char *a = left, *b = right;
  for (; length >= sizeof(uint64_t); length -= sizeof(uint64_t), a += sizeof(uint64_t), b += sizeof(uint64_t)) {
    uint64_t x, y;
    __builtin_memcpy(&x, a, sizeof x);
    __builtin_memcpy(&y, b, sizeof y);
    // Both targets are little-endian, so the swap makes the first byte the most significant.
    if (x != y) return __builtin_bswap64(x) < __builtin_bswap64(y) ? -1 : 1;
  }
  for (; length > 0; length--, a++, b++) {
    if (*a != *b) return *a - *b;
  }
  return 0;
}

int bcmp(const void *left, const void *right, size_t length) { return memcmp(left, right, length); }
