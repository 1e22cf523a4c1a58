// Compares memcmp.c with the system's functions. Build it with -fsanitize=address, so that a read past the end fails.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define memcmp tested_memcmp
#define bcmp tested_bcmp
#include "memcmp.c"
#undef memcmp
#undef bcmp

static int sign(int number) { return (number > 0) - (number < 0); }

static void check(const unsigned char *a, const unsigned char *b, size_t length) {
  int expected = sign(memcmp(a, b, length));
  if (sign(tested_memcmp(a, b, length)) == expected && !tested_bcmp(a, b, length) == !expected) return;
  fprintf(stderr, "wrong result for %zu bytes, expected %d\n", length, expected);
  exit(1);
}

// The bytes before `position` are equal. Those after it have the opposite order.
static void check_difference_at(unsigned char *a, unsigned char *b, size_t length, size_t position) {
  const unsigned char pairs[][2] = {{0, 1}, {0x7f, 0x80}, {0, 0xff}};
  for (size_t pair = 0; pair < sizeof pairs / sizeof *pairs; pair++) {
    for (size_t index = 0; index < length; index++) {
      a[index] = index <= position ? index : 0xff;
      b[index] = index <= position ? index : 0;
    }
    a[position] = pairs[pair][0];
    b[position] = pairs[pair][1];
    check(a, b, length);
    check(b, a, length);
    check(a, b, position);
  }
}

int main(void) {
  for (size_t length = 1; length <= 40; length++) {
    for (size_t misalignment = 0; misalignment < 8; misalignment++) {
      unsigned char *a = malloc(misalignment + length), *b = malloc(length);
      if (!a || !b) return 1;
      for (size_t position = 0; position < length; position++) check_difference_at(a + misalignment, b, length, position);
      check(b, b, length);
      free(a);
      free(b);
    }
  }
}
